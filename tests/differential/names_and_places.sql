-- With pg_temp first in the search path, new objects are temporary.
set search_path = missing, pg_temp, public;
select current_schema() ~ '^pg_temp';
create table first_scratch (a serial primary key);
create table second_scratch as select 1 as a;
create view scratch_view as select * from first_scratch;
create table public.lasting (a int);
create schema inside create table element (a int);
select current_schema() ~ '^pg_temp';
set search_path = public, pg_temp;
create table also_lasting (a int);
reset search_path;
create table lasting_too (a int);
select current_schema();
select relname, relpersistence from pg_class where relname ~ 'scratch|lasting|^element$' order by 1;

-- A user's type is not hidden by an extension that the database has not created.
create domain citext as text;
create type hstore as (a int);
create table spelled (word citext);
insert into spelled values ('A');
select count(*) from spelled where word = 'a';
select 'A'::citext = 'a'::citext, ('(1)'::hstore).a;

-- An empty comment is none.
comment on table spelled is 'words';
comment on table spelled is '';
comment on column spelled.word is '';
select obj_description('spelled'::regclass), col_description('spelled'::regclass, 1);

-- C in a numeric template stands for nothing.
select to_char(12, 'C99'), to_char(12, 'L99'), to_number('x12', 'C99');

-- Refused: the multirange type would be in the range type's schema.
create type elsewhere as range (subtype = int, multirange_type_name = inside.many_elsewhere);

-- Only well-formed tags are left out of a document, and so are scripts and style sheets.
select to_tsvector('simple', '<a href="x" foo bar <b>baz</b> x < y and z > w'), to_tsvector('simple', 'if a<b, then c>d');
select to_tsvector('simple', '<myns:foo-bar_baz.blurfl>one</myns:foo> <i <b> two <br/> <?xml v="\">"?> <!DOCTYPE html> <!-- no --> <_a>three');
select to_tsvector('simple', 'a <script>b c</script> d <STYLE type="x">e <i>f</i> </style> g <script/> h');

-- Refused: equal values with different weights or prefix flags would have different keys.
create table asked (q tsquery unique);
create table also_asked (q tsquery);
insert into asked values ('b');
insert into also_asked values ('a:*');
create unique index on also_asked ((q::text));
update asked set q = 'b:A';
insert into asked values ('a:*');
create unique index on also_asked (q);
