-- The orders of languages, and texts that are equal though their bytes differ.

create table people (id int primary key, name text collate "sv-x-icu", plain text);
insert into people values (1, 'Öst', 'Öst'), (2, 'zon', 'zon'), (3, 'Ärla', 'Ärla'), (4, 'ark', 'ark'), (5, 'Ark', 'Ark'), (6, 'Ås', 'Ås'), (7, null, null);
select name from people order by name;
select name from people order by name desc nulls last limit 3;
select plain from people order by plain collate "sv-x-icu";
select plain from people order by plain collate "de-x-icu", id;
select name from people order by name collate "C";
select name from people where name < 'o' order by id;
select name from people where name between 'a' and 'b' order by name;
select name from people where name collate "C" < 'a' order by id;
select min(name), max(name), min(plain collate "de-x-icu"), count(distinct name) from people;
select max(name) filter (where id > 100), max(name) filter (where id in (2, 4)) from people;
select string_agg(name, ',' order by name), string_agg(name, ',' order by name collate "C") from people;
select upper(name) from people where id < 5 order by upper(name);
select name, row_number() over (order by name), rank() over (order by plain collate "de-x-icu") from people order by id;
select name from (select name from people where id < 7) x order by name;
with named as (select name from people) select name from named where name > 'z' order by name;
select name from people where id < 4 union select 'å' order by name;
select distinct on (name) name, id from people order by name, id;
select coalesce(name, 'å') as n from people order by n;
select a.name from people a join people b on a.name = b.plain order by a.name;
select name from people where name = 'Ås';
select name from people where name in ('Ås', 'ark') order by name;
select name from people where name like 'A%' order by name;
select 'a' < 'B' collate "und-x-icu", 'a' < 'B' collate "C", 'a' collate "en-US-x-icu" < 'B';
select 'a' collate "xx-x-icu";
create index on people (name);
select name from people where name > 'Z' order by name limit 2;
update people set plain = 'x' where name > 'z' returning name;
delete from people where name > 'ä' returning name;
select attname, collname from pg_attribute a join pg_collation c on c.oid = attcollation where attrelid = 'people'::regclass and attnum > 0 order by attnum;
alter table people alter name type text collate "C";
select name from people order by name;
alter table people alter name type varchar(20) collate "de-AT-x-icu";
select name from people order by name;
select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'people'::regclass;

create collation german_book (provider = icu, locale = 'de-u-co-phonebk');
create collation loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
create collation numbers (provider = icu, locale = 'en-u-kn-true');
create collation bytes (locale = 'C');
create collation like_bytes from bytes;
create collation if not exists loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
create collation loose (provider = icu, locale = 'und');
create collation strange (provider = nobody, locale = 'und');
create collation strange (provider = icu);
create collation strange (colour = 'red');
create collation strange (locale = 'C', deterministic = false);
select collname, collprovider, collisdeterministic, colliculocale from pg_collation where collname in ('german_book', 'loose', 'numbers', 'bytes', 'like_bytes') order by collname collate "C";
select x from (values ('Äz'), ('Af')) v(x) order by x collate german_book;
select x from (values ('Äz'), ('Af')) v(x) order by x collate "de-x-icu";
select x from (values ('a10'), ('a9'), ('a1')) v(x) order by x collate numbers;
select 'ANDREW' = 'Andrew' collate loose, 'ANDREW' <> 'Andrew' collate loose, 'a' = 'ä' collate loose, 'a' = 'A' collate "und-x-icu";
create table logins (id int primary key, name text collate loose);
insert into logins values (1, 'Andrew'), (2, 'andrew'), (3, 'Bob');
select id from logins where name = 'ANDREW' order by id;
select id from logins where name in ('ANDREW', 'bob') order by id;
select id from logins where name is distinct from 'ANDREW' order by id;
select id from logins where name = 'ANDREW' collate "C" order by id;
select a.id, b.id from logins a join logins b using (name) order by 1, 2;
select id from logins order by name, id desc;
select id from logins where name like 'and%';
select id from logins where name ~ 'and';
select case name when 'BOB' then 1 else 2 end from logins order by id;
drop collation loose;
drop table logins;
drop collation loose;
drop collation loose;
drop collation if exists loose;
alter collation numbers rename to digits;
alter collation digits refresh version;
create schema for_orders;
alter collation digits set schema for_orders;
select 'a' collate for_orders.digits;
drop collation for_orders.digits, german_book, bytes, like_bytes;
drop table people;

-- Turkish has a dotted and a dotless i, each with its capital.
create table turkish (id int primary key, name text collate "tr-x-icu");
insert into turkish values (1, 'istanbul ILIK'), (2, 'ılık İzmir'), (3, null);
select id, lower(name), upper(name), initcap(name), lower(coalesce(name, 'I')) from turkish order by id;
select id, name ilike '%ILIK%', name ilike '%ilik%', name not ilike 'İ%' from turkish order by id;
select id from turkish where upper(name) = 'ILIK İZMİR';
select upper('i' collate "az-x-icu"), upper('i' collate "en-x-icu");
drop table turkish;

-- Arrays hand the collation of their texts on.
create table swedish (id int primary key, name text collate "sv-x-icu", names text[] collate "sv-x-icu");
insert into swedish values (1, 'ö', '{Z,å,a}'), (2, 'Z', '{b}'), (3, 'å', '{ä}'), (4, 'a', '{B}');
select * from unnest((select array_agg(name) from swedish)) order by 1;
select * from unnest(array(select name from swedish)) order by 1;
select unnest(names) from swedish order by 1;
select id from swedish order by names[1];
select unnest(names collate "de-x-icu") from swedish order by 1;
select (1, 'B') < (select 1, name from swedish where id = 4);
drop table swedish;

-- Locales in ICU's own notation.
create collation phone_book (provider = icu, locale = 'de@collation=phonebook');
create collation by_number (provider = icu, locale = '@colNumeric=yes');
create collation any_case (provider = icu, locale = '@colStrength=secondary', deterministic = false);
select 'Äz' < 'Af' collate phone_book, 'a9' < 'a10' collate by_number, 'abc' = 'ABC' collate any_case, 'abc' = 'äbc' collate any_case;
select relname from pg_class where relname = 'PG_CLASS'::text collate any_case;
select 'B'::name < 'a'::text collate "en-x-icu", 'B'::text >= 'a'::name collate "en-x-icu", 'B'::name > 'a'::name collate "en-x-icu";
select strpos('abc' collate any_case, 'B');
select array['abc'] = array['ABC'] collate any_case;
drop collation phone_book, by_number, any_case;

-- Under C, regular expressions know only the letters, digits and cases of ASCII.
create table ascii_patterns (id int primary key, c text collate "C", p char(6) collate "POSIX");
insert into ascii_patterns select n, s, s from unnest(array['É', 'é', 'aÉb', 'K', 'k', U&'\212A', 'x١y', 'é é', 'AA', 'aA', 'Éé', '', null]) with ordinality u(s, n);
select id, c ~* 'é', c ~* '^k$', c ~* '[j-l]', c ~* '^[^k]+$', c ~* '[à-ü]', c !~* 'aéB', p ~* 'É', c ~* '\u00e9' from ascii_patterns order by id;
select id, c ~ '^\w+$', c ~ '\W', c ~ '\d', c ~ '[^\D]', c ~ '[[:alpha:]]', c ~ '^[[:print:]]+$', c ~* '[[:lower:]]', c ~ '[[:punct:]]' from ascii_patterns order by id;
select id, c ~ '\mb', c ~ 'a\M', c ~ '\yy', c ~ '\Yé', c ~* '^(.)(?=.)\y', c ~* '^(a)\1$', c ~* '***=éÉ', c ~* any (array['é', 'K']) from ascii_patterns order by id;
select id, regexp_replace(c, '\W', '_', 'g'), regexp_match(c, '(É|k)', 'i'), regexp_split_to_array(c, '\w'), regexp_count(c, '\S') from ascii_patterns order by id;
select id, substring(c from '\w+'), substring(c from 2), c similar to '[[:alpha:]]+', substring(c similar '#"[[:alpha:]]#"%' escape '#') from ascii_patterns order by id;
select id, m from ascii_patterns, regexp_matches(c, '\w', 'g') m order by id, m;
select id, regexp_matches(c, '\w', 'g') from ascii_patterns order by 1, 2;
select id from ascii_patterns where c ~* 'É' order by id;
select 'É' ~* 'é' collate "C", 'É' ~* 'é', 'É' collate "C" ~ '(';
select 'É' ~* 'é' collate "C", 'É' ~* 'é';
drop table ascii_patterns;

-- Under ICU, initcap follows Unicode's word boundaries and title case.
select initcap(s collate "en-x-icu") from unnest(array['ß', 'o''neil mcDONALD', 'a_b c-d e.f 1st', 'ǆ ΟΣ ﬁn', '_x', '']) s;
