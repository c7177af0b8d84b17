-- What letters, digits and cases are under "C" and under the collations of ICU.

-- A name has the collation "C".
select lower('É'::name), 'É'::name ~* 'é', 'É'::name ilike 'é', upper('é'::name::text), lower('É'::name || 'É'), collation for ('a'::name::text);
select lower('É'::text::name::varchar), lower('É'::name collate "default"), lower(format('%s', 'É'::name)), lower('É'::name || 'É' collate "en-x-icu");
select lower(n), n ~ '\w' from (values ('É'::name)) v(n);
select lower(n) from unnest(array['É'::name]) n;
create table "Été" (n name, t text);
insert into "Été" values ('É', 'É');
select lower(n), lower(t::name), lower((e).n), n ilike any (array['é']) from "Été" e;
select lower(relname), relname ~* '^é' from pg_class where oid = '"Été"'::regclass;
create view names_as_text as select n, n::text as t from "Été";
select attname, attcollation::regcollation from pg_attribute where attrelid = 'names_as_text'::regclass order by attnum;
drop view names_as_text;
drop table "Été";

create table letters (id int primary key, c text collate "C", en text collate "en-x-icu", tr text collate "tr-x-icu");
insert into letters select id, s, s, s from unnest(array['Élan', 'éÉ', 'aA', 'ΟΔΟΣ', 'I', 'İ', '٣', null]) with ordinality u(s, id);
select id, c ~* any (select '^é'), c ilike any (select 'é%'), c ~* all (values ('^é'), ('L')), c not ilike all (select 'é%') from letters order by id;
select id from letters where 'élan' ilike any (select c from letters l where l.id = letters.id) order by id;
select id, c ~* '(é)\1', c ~* '(.)\1', regexp_replace(c, '(.)\1', '<\&>', 'i'), en ~* '(.)\1' from letters order by id;
select id, en ilike 'οδος', en ilike 'οδοσ', en not ilike '%ς', tr ilike 'ı', tr ilike any (array['ı']), tr ilike any (select 'i') from letters order by id;
select id, en ~ '\d', en ~ '^[[:digit:]]$', en ~ '^\D', c ~ '\d', regexp_replace(en, '[^\d]', '', 'g') from letters order by id;
drop table letters;
select '٣' ~ '\d', '٣' ~ '[[:alpha:]]', '3' ~ '[[:alpha:]]', '٣' ~ '(?=.)[[:alpha:]]', '3' ~ '(?=.)[[:alpha:]]';
select c, string_agg(class, ',' order by class) filter (where chr(c) collate "en-x-icu" ~ ('[[:' || class || ':]]'))
  from unnest(array[9, 28, 36, 43, 95, 133, 160, 170, 173, 178, 453, 769, 837, 1635, 8199, 8232, 8364, 8544, 9398]) c,
    unnest(array['alnum', 'alpha', 'blank', 'cntrl', 'digit', 'graph', 'lower', 'print', 'punct', 'space', 'upper', 'xdigit', 'word']) class
  group by c order by c;

-- A client cannot choose the collation within a pattern.
select 'a' ~ '***Ca';
select 'a' collate "C" ~ '***Ca';

do $$
declare
  c text collate "C" := 'É';
  en text collate pg_catalog."en-x-icu" := 'Z';
  plain text := 'É';
begin
  if c ~* 'é' or lower(c) <> 'É' or lower(c collate "default") <> 'é' or en < 'a' or plain !~* 'é' then
    raise exception 'a declared collation is ignored';
  end if;
end $$;

select initcap(s collate "en-x-icu") from unnest(array['ʻokina', 'ᾳa', 'ᾲa', 'ა', 'ŉa', 'a·b', '$a', 'ΑΣ', 'İİ']) s;
select initcap('ijsland IJS iets' collate "nl-x-icu"), initcap('a:b' collate "sv-x-icu"), initcap('istanbul IŞIK o''Ii' collate "tr-x-icu");
select upper('ά έι άι ΐ ᾳ άυλος Μαΐου' collate "el-x-icu"), initcap('άλφα' collate "el-x-icu"), upper('ά' collate "en-x-icu");
select lower(U&'Ì Í Ĩ J\0300 I' collate "lt-x-icu"), upper(U&'i\0307\0300' collate "lt-x-icu"), upper('և' collate "hy-x-icu"), lower(U&'I\0307I' collate "tr-x-icu");

-- Texts that are equal although their bytes differ, in groups and sets.
create collation ignoring_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
create table tags (id int primary key, tag text collate ignoring_case, short varchar(9) collate ignoring_case);
insert into tags select id, s, s from unnest(array['ab', 'AB', 'Ab', 'c', 'C', 'd', null, null]) with ordinality u(s, id);
select id, count(*) over (partition by tag), row_number() over (partition by short order by id) from tags order by id;
select lower(tag), count(*), min(id) from tags group by tag order by 3;
select lower(short), count(*), grouping(short) from tags group by rollup (short) order by 3, 1;
select distinct on (tag) id from tags order by tag, id desc;
select count(distinct tag), count(distinct short), count(distinct tag collate "C") from tags;
select lower(tag) from (select distinct tag from tags) d order by 1;
select lower(tag) from (select tag from tags union select 'D') d order by 1;
select lower(tag) from (select tag from tags intersect select 'aB') d order by 1;
select lower(tag) from (select tag from tags except all select 'aB') d order by 1;
select id, array_position(array['x', 'aB'], tag), array_positions(array['c', 'C'], tag), array[tag] && '{D}', array[tag] <@ '{aB,D}' from tags order by id;
drop table tags;
drop collation ignoring_case;

-- The patterns of citext follow its collation, and so does its order. Its equality does not.
create extension if not exists citext;
create table mails (id int primary key, c citext collate "C", en citext collate "en-x-icu");
insert into mails select id, s, s from unnest(array['aÉb', 'AéB', 'Äb', 'b', 'Z', null]) with ordinality u(s, id);
select id, c ~ 'é', c like '%é%', c !~ 'éb', c = 'aéb', c ~ any (array['é']), c like any (select 'a_b'::citext), lower(c), en ~ 'é' from mails order by id;
select id, regexp_replace(c, 'éb', 'x'), regexp_match(c, 'é'), regexp_split_to_array(c, 'é'), replace(c, 'é', 'x'), replace(en, 'é', 'x') from mails order by id;
select id, strpos(c, 'éb'), split_part(c, 'é', 1), translate(c, 'éb', 'xy'), translate(en, 'éb', 'xy') from mails order by id;
select id, en < 'b', en >= 'äB' from mails order by en, id;
select min(en)::text, max(en)::text from mails where id > 1;
drop table mails;
