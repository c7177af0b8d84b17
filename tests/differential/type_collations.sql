-- Simple case mappings, and the collations of types, column definition lists and variables.

-- One character becomes one character.
select lower('İ'), upper('ᾳᾀᾧῳßŉ'), initcap('İİ ᾳ'), 'İ' ilike 'i', 'İ' ilike '_', 'i' ilike 'İ', 'οδος' ilike 'ΟΔΟΣ';
select to_tsvector('simple', 'İzmir ΟΔΟΣ'), ts_lexize('simple', 'İ');
create extension pg_trgm;
create table towns (id int primary key, name text);
insert into towns select n, md5(n::text) from generate_series(10, 600) n;
insert into towns values (1, 'İzmir'), (2, 'izmir'), (3, 'DİİYAR'), (4, 'NİĞDE');
create index on towns using gin (name gin_trgm_ops);
analyze towns;
set enable_seqscan = off;
select id from towns where name ilike 'izmir' order by id;
select id from towns where name ilike '%İzmİr%' order by id;
select id from towns where name ilike 'diiyar' or name ilike 'niğde' order by id;
select id from towns where name ~* 'İzmir' order by id;
select id, similarity(name, 'izmir') from towns where name % 'İzmİr' order by id;
select id from towns where name % 'diiyar' or 'niğde' <% name order by id;
select similarity('ΟΔΟΣ', 'οδοσ');
reset enable_seqscan;

-- A pattern that ignores case has the lower and the upper case of each letter.
create table letters (c text);
insert into letters select unnest(array['a', 'A', 'k', 'K', U&'\212A', 's', 'S', 'ſ', 'σ', 'ς', 'Σ', 'ß', 'ẞ', 'Ǆ', 'ǅ', 'ǆ', 'µ', 'μ', 'Μ', 'i', 'I', 'ı', 'İ', 'é', 'É', 'ª', '中', '1', '_']);
create table patterns (p text);
insert into patterns select c from letters union all select '[' || c || ']' from letters union all select '[^' || c || ']' from letters;
insert into patterns values ('[a-z]'), ('[^A-Z]'), ('[ǅ-ǅ]'), ('[à-ÿ]'), ('[Z-a]'), ('[ı-ſ]'), ('[[:upper:]]'), ('[^[:lower:]]'), ('[[:ascii:]]'), ('\u212a'), ('[\x41-\x5a]'), ('\113'), ('[]k-]'), ('***=ς'), ('(?=k).'), ('\w');
select p, string_agg(c, '' order by c) from patterns, letters where c ~* p group by p order by p;
select p, string_agg(c, '' order by c) from patterns, letters where c collate "C" ~* p group by p order by p;
select p, string_agg(c, '' order by c) from patterns, letters where c collate "tr-x-icu" ~* p group by p order by p;
select 'aA' ~* '(a)\1', 'éÉ' ~* '(é)\1', 'éÉ' ~ '(.)\1', 'éÉ' collate "C" ~* '(.)\1', 'aA' collate "C" ~* '(.)\1', 'ıI' ~* '(.)\1', 'ςς' ~* '(.)\1';
select regexp_replace('Kk' || U&'\212A', 'k', '-', 'gi'), 'K' ~ '(?i)k', '"ſ"'::jsonb @? '$ ? (@ like_regex "s" flag "i")';
select 'σς' ~* '(.)\1';
select 'a' ~* '[z-a]';

-- Two implicit collations conflict, that of a name included.
create table mixed (e text collate "en-x-icu", c text collate "C", n name, d text);
insert into mixed values ('a', 'É', 'é', 'É'), ('B', 'é', 'B', 'é');
select greatest(n, e) from mixed;
select n < e from mixed;
select lower(e || c) from mixed;
select e ~ c from mixed;
select e ilike c from mixed;
select upper(n || c), lower(d || c), n < e collate "C" from mixed order by 1;

-- Column definition lists.
select lower(k), lower(l), m from jsonb_to_record('{"k": "É", "l": "É", "m": 1}') x (k text collate "C", l text, m int);
select * from json_to_recordset('[{"k": "B"}, {"k": "a"}]') as (k varchar(3) collate "en-x-icu") order by k;
select x, lower(k), n from rows from (json_to_record('{"k": "É"}') as (k text collate "C")) with ordinality x (k, n);
select * from json_to_record('{}') x (k int collate "C");
select * from json_to_record('{}') x (k text collate missing);
create function pair() returns record language sql as $$ select 'É'::text, 'É'::text $$;
select lower(a), lower(b) from pair() x (a text, b text collate "C");
select g, lower(a), lower(b) from rows from (generate_series(1, 1), pair() as (a text collate "C", b text)) x (g, a, b);
create collation swedish (provider = icu, locale = 'sv');
create view defined as select k from json_to_recordset('[{"k": "ä"}, {"k": "z"}, {"k": "A"}]') x (k text collate swedish);
alter collation swedish rename to svenska;
select k, collation for (k) from defined order by k;
drop collation svenska;

-- Domains.
create domain bytewise as text collate "C" check (lower(value) <> 'ö');
create domain nested as bytewise check (lower(value) <> 'ä');
create domain plain as bytewise collate "default";
select lower('É'::bytewise), lower(d::bytewise), lower(c::plain), lower(e::bytewise::text), lower(('É' collate "en-x-icu")::bytewise) from mixed order by 2;
select lower(('{É}'::bytewise[])[1]), lower('É'::nested), lower('É'::plain), collation for (1::bytewise), lower(bytewise('É')::text);
select 'Ö'::bytewise;
select 'Ä'::nested;
select lower(k), upper(n) from json_to_record('{"k": "É", "n": "é"}') x (k bytewise, n name);
create function made() returns bytewise language plpgsql as $$ begin return 'É'; end $$;
select lower(made());
prepare lowered (bytewise) as select lower($1);
execute lowered ('É');
create table copied as select d::bytewise::text as t from mixed;
select lower(t) from copied order by 1;

-- Attributes of composite types.
create type person as (a text collate "C", b text, c bytewise, d bytewise collate "default", e name, f name collate "default", g text[] collate "POSIX");
create type wrong as (a int collate "C");
create table people (p person);
insert into people values (row('É', 'É', 'É', 'É', 'É', 'É', '{É}'));
select lower((p).a), lower((p).b), lower((p).c), lower((p).d), lower((p).e), lower((p).f), lower((p).g[1]) from people;
select lower(a), lower(b) from json_populate_record(null::person, '{"a": "É", "b": "É"}');
create table typed of person;
insert into typed select (p).* from people;
select lower(a), lower(b), lower(c), lower(d), lower(e), lower(f) from typed;
select attrelid::regclass, attname, attcollation from pg_attribute where attrelid in ('person'::regclass, 'typed'::regclass) and attnum > 0 order by attrelid::regclass::text, attnum;
select attribute_name, collation_name from information_schema.attributes where udt_name = 'person' order by 1;
create type changed as (a text collate "C", b text, c text collate "C");
alter type changed alter attribute a type text, alter attribute b type text collate "C", drop attribute c, add attribute d text collate "C";
select lower((x).a), lower((x).b), lower((x).d) from (select '(É,É,É)'::changed x) s;
create view shown as select e, c from mixed;
select lower(('(a,É)'::shown).c), '(a,)'::shown < '(B,)'::shown;

-- Variables and the fields of records.
create function variables() returns setof text language plpgsql as $$
declare
  a mixed.c%type := 'É';
  b a%type := 'É';
  w mixed%rowtype;
  o mixed.e%type := 'a';
  m bytewise := 'É';
  p person;
  q person.a%type := 'É';
  r record;
  s record;
  k cursor (x mixed.c%type) for select lower(x) as l, c from mixed where e = 'a';
begin
  return next concat_ws(' ', lower(a), lower(b), o < 'B', lower(m), lower(q));
  select * into w from mixed where e = 'a';
  p.a := 'É';
  p.b := 'É';
  return next concat_ws(' ', lower(w.c), lower(w.d), w.e < 'B', lower(p.a), lower(p.b));
  select c, d, e, d collate "C" as x into r from mixed where e = 'a';
  return next concat_ws(' ', lower(r.c), lower(r.d), r.e < 'B', lower(r.x));
  s := r;
  return next concat_ws(' ', lower(s.c), lower(s.d), s.e < 'B');
  s := w;
  return next concat_ws(' ', lower(s.c), lower(s.d), s.e < 'B', 1);
  for r in select e, c from mixed order by e loop
    perform 'x'::text;
    return next concat_ws(' ', r.e < 'B', lower(r.c));
  end loop;
  execute 'select d collate "C" as c, n from mixed where d = ''É'' ' into r;
  return next concat_ws(' ', lower(r.c), upper(r.n));
  return next (select lower(y.c) from (select w.*) y);
  for z in k('É') loop
    return next concat_ws(' ', z.l, lower(z.c));
  end loop;
end $$;
select * from variables() with ordinality order by 2;
do $$ declare n int collate "C"; begin end $$;
create function inner_domain(t text) returns text language plpgsql as $$ declare v bytewise := t; begin return lower(v); end $$;
select inner_domain(d), inner_domain(c) from mixed where e = 'a';
create function field_of(m mixed) returns text language sql as $$ select lower(m.c) || lower(m.d) from generate_series(1, 1) $$;
select field_of(mixed) from mixed where e = 'a';
create table seen (t text);
create function note_row() returns trigger language plpgsql as $$ begin insert into seen values (lower(new.c) || lower(new.d)); return new; end $$;
create function note_rows() returns trigger language plpgsql as $$ begin insert into seen select min(e) || min(lower(c)) from added; return null; end $$;
create trigger each_row before insert on mixed for each row execute function note_row();
create trigger all_rows after insert on mixed referencing new table as added execute function note_rows();
insert into mixed values ('B', 'É', 'x', 'É'), ('a', 'É', 'x', 'É');
select t from seen order by t;
