-- Index expressions, index predicates, generated columns and partition keys follow the collations of their columns.

create table words (id int primary key, c text collate "C", tr text collate "tr-x-icu", en text collate "en-x-icu", n name, plain text);
insert into words select id, s, s, s, s, s from unnest(array['É', 'é', 'I', 'ı', 'ΟΔΟΣ', 'Zed', 'straße', null]) with ordinality u(s, id);
insert into words select id, s, s, s, s, s from generate_series(100, 600) id, concat('w', id) s;
create unique index words_c on words (lower(c));
create unique index on words (lower(plain));
create unique index words_plain on words (lower(plain collate "C"));
create index words_tr on words (lower(tr));
create index words_en on words (upper(en));
create unique index words_n on words (lower(n));
create index words_early on words (id) where en < 'f';
create index words_letters on words (id) where c ~ '^\w$';
analyze words;
select id, lower(c), lower(tr), upper(en), lower(n), lower(plain collate "C") from words where id < 100 order by id;
select id from words where lower(c) = 'é' order by id;
select id from words where lower(c collate "default") = 'é' order by id;
select id from words where lower(plain) = 'é' order by id;
select id from words where lower(plain collate "C") = 'É' order by id;
select id from words where lower(tr) = 'ı' order by id;
select id from words where upper(en) = 'STRASSE' order by id;
select id from words where lower(n) = 'É' order by id;
select id from words where en < 'f' order by id;
select id from words where en < 'f' collate "C" order by id;
select id from words where c ~ '^\w$' order by id;
select id from words where c collate "default" ~ '^\w$' order by id;
insert into words (id, c) values (20, 'Ä'), (21, 'ä');
insert into words (id, c) values (22, 'ZED');
insert into words (id, c, en) values (23, 'ZED', 'Äb') on conflict (lower(c)) do update set en = excluded.en returning id;
update words set tr = 'IŞIK' where id = 20;
merge into words w using (values (24, 'Ö')) v(id, s) on w.id = v.id when not matched then insert (id, c, en) values (v.id, v.s, 'ß');
delete from words where lower(c) = 'Ä';
select id from words where lower(c) in ('Ä', 'ä', 'Ö') order by id;
select id from words where upper(en) = 'SS' order by id;
select id from words where en < 'f' order by id;

-- Another collation gives the index other entries.
alter table words alter c type text collate "en-x-icu";
alter table words alter tr type text collate "C";
select id from words where lower(tr) = 'i' order by id;
drop table words;

create table computed (id int primary key, c text collate "C", en text collate "en-x-icu",
  small text generated always as (lower(c)) stored, big text generated always as (upper(en)) stored,
  early boolean generated always as (en < 'f') stored, word boolean generated always as (c ~* '^\w+$') stored);
insert into computed (id, c, en) values (1, 'ÉA', 'ßa'), (2, 'Ab', 'Äb'), (3, null, 'Z');
update computed set c = c || 'Ü' where id = 2;
alter table computed add title text generated always as (initcap(en collate "nl-x-icu" || ' ijs')) stored;
alter table computed add fixed text default lower('ÉA' collate "C");
select * from computed order by id;
drop table computed;

-- Rows that a foreign key changes are computed and checked in the same way.
create table owners (name text collate "C" primary key);
create table owned (name text collate "C" references owners on update cascade check (name !~* 'ö'), small text generated always as (lower(name)) stored);
insert into owners values ('a');
insert into owned values ('a');
update owners set name = 'ÖL';
select * from owned;
update owners set name = 'öl';
drop table owned, owners;

create table by_case (c text collate "C") partition by list (lower(c));
create table by_case_small partition of by_case for values in ('é', 'a');
create table by_case_big partition of by_case for values in ('É');
insert into by_case values ('É'), ('é'), ('A');
select tableoid::regclass, c from by_case order by c;
select c from by_case where lower(c) = 'É';
select c from by_case where lower(c collate "default") = 'é' order by c;
insert into by_case_small values ('É');
update by_case set c = 'É' where c = 'A' returning tableoid::regclass;
create table by_case_more (c text collate "C");
insert into by_case_more values ('Ä');
alter table by_case attach partition by_case_more for values in ('ä');
alter table by_case attach partition by_case_more for values in ('Ä');
select tableoid::regclass, c from by_case where lower(c) = 'Ä';
drop table by_case;

-- Enough values for a binary search, in another order than that of their bytes.
create table by_language (s text collate "de-x-icu") partition by list (upper(s));
create table by_language_1 partition of by_language for values in ('A', 'Ä', 'B', 'SS', 'Z');
create table by_language_2 partition of by_language for values in ('O', 'Ö', 'P', 'Ü', 'V');
insert into by_language select unnest(array['a', 'ä', 'b', 'ß', 'z', 'o', 'ö', 'p', 'ü', 'v']);
select tableoid::regclass, s from by_language order by s;
select s from by_language where upper(s) = 'SS';
drop table by_language;

create domain ascii_word as text check (value collate "C" ~ '^\w+$');
create domain early_word as text check (value collate "en-x-icu" < 'f');
create domain small_name as name check (value = lower(value));
select 'e'::ascii_word, 'Ä'::early_word, 'É'::small_name;
select 'é'::ascii_word;
select 'Z'::early_word;
select '{é}'::ascii_word[];
drop domain ascii_word, early_word, small_name;
