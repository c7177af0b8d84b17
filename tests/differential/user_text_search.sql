-- Text search configurations and dictionaries of users.
create extension unaccent;
create text search configuration plain (copy = pg_catalog.simple);
alter text search configuration plain alter mapping for asciiword, word, hword, hword_part with unaccent, simple;
select to_tsvector('plain', 'Hôtel de la Mère-Poulard 12'), to_tsquery('plain', 'Mère & hôtel:*'), plainto_tsquery('public.plain', 'Éa b');
select phraseto_tsquery('plain', 'Éa b'), websearch_to_tsquery('plain', 'Éa or -b'), ts_headline('plain', 'le Hôtel', to_tsquery('plain', 'hotel'));
select alias, token, dictionaries, dictionary, lexemes from ts_debug('plain', 'Hôtel x');
select ts_lexize('unaccent', 'Hôtel'), ts_lexize('unaccent', 'hotel'), unaccent('unaccent', 'é'), 'plain'::regconfig, 'public.unaccent'::regdictionary;

-- Dictionaries.
create text search dictionary stops (template = simple, stopwords = english, accept = false);
create text search dictionary stems (template = pg_catalog.snowball, language = 'english');
select ts_lexize('stops', 'The'), ts_lexize('stops', 'Cats'), ts_lexize('stems', 'The'), ts_lexize('stems', 'Cats');
alter text search dictionary stems (stopwords = 'english');
alter text search dictionary stops (accept);
select ts_lexize('stops', 'Cats'), ts_lexize('stems', 'The');
select dictname, dictinitoption from pg_ts_dict where dictnamespace = 'public'::regnamespace order by 1;
create text search dictionary stems (template = simple);
create text search dictionary wrong (language = english);
create text search dictionary wrong (template = nothing);
create text search dictionary wrong (template = simple, colour = 1);
create text search dictionary wrong (template = snowball);

-- Mappings.
create text search configuration sparse (parser = default);
select to_tsvector('sparse', 'cats 12');
alter text search configuration sparse add mapping for asciiword with stops, stems;
alter text search configuration sparse add mapping for uint, int with simple;
select to_tsvector('sparse', 'the cats 12 1.5');
alter text search configuration sparse add mapping for uint with simple;
alter text search configuration sparse alter mapping replace stops with english_stem;
alter text search configuration sparse alter mapping for int replace simple with stems;
alter text search configuration sparse drop mapping for uint;
alter text search configuration sparse drop mapping for uint;
alter text search configuration sparse drop mapping if exists for uint;
alter text search configuration sparse add mapping for nothing with simple;
alter text search configuration sparse add mapping for word with nothing;
select maptokentype, mapseqno, mapdict::regdictionary from pg_ts_config_map where mapcfg = 'sparse'::regconfig order by 1, 2;
create text search configuration wrong (parser = default, copy = simple);
create text search configuration wrong (copy = nothing);
alter text search configuration sparse rename to plain;
alter text search configuration nothing rename to other;
comment on text search configuration sparse is 'few';
select obj_description('sparse'::regconfig, 'pg_ts_config');

-- Tables.
create table artist (id int primary key, name text, config regconfig default 'plain', words tsvector generated always as (to_tsvector('plain', name)) stored, kept tsvector);
create function words_of(text) returns tsvector language sql immutable strict as $$ select to_tsvector('public.plain', lower($1)) $$;
create index by_function on artist using gin (words_of(name));
create index by_expression on artist using gin (to_tsvector('plain', name));
create trigger keep before insert or update on artist for each row execute function tsvector_update_trigger(kept, 'public.plain', name);
insert into artist (id, name) values (1, 'Björk'), (2, 'Sigur Rós'), (3, 'Motörhead');
update artist set name = 'Beyoncé' where id = 3;
select * from artist order by id;
select id from artist where words_of(name) @@ plainto_tsquery('plain', 'bjork');
-- params: ros
select id from artist where to_tsvector('plain', name) @@ to_tsquery('plain', $1);
select id from artist where to_tsvector(config, name) @@ 'beyonce';
set default_text_search_config = 'plain';
show default_text_search_config;
select id, get_current_ts_config() from artist where name @@ 'bjork' and to_tsvector(name) @@ 'bjork';
reset default_text_search_config;

-- Names and dependencies.
create schema far;
create view v as select to_tsvector('sparse', 'cats') as words;
alter text search configuration sparse rename to thin;
alter text search configuration thin set schema far;
select *, pg_get_viewdef('v'), pg_get_indexdef('by_expression'::regclass) from v;
drop text search configuration far.thin;
drop text search dictionary stems;
drop text search dictionary stems cascade;
drop text search configuration english;
drop extension unaccent;
drop text search configuration plain cascade;
drop extension unaccent;
