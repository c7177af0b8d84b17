-- Full text search.
select to_tsvector('english', 'The quick brown foxes were jumping over the lazy dogs, weren''t they?'), to_tsvector('simple', 'The quick brown foxes');
select to_tsvector('english', 'state-of-the-art well-known e-mail'), to_tsvector('english', 'mail joe@example.com or see http://www.example.com/docs/index.html?x=1 and example.org');
select to_tsvector('simple', 'numbers 12 -7 3.5 1e5 1.2.3 5kg and /usr/local/lib foo_bar A/B'), to_tsvector('simple', '<b>bold</b> &amp; entity ÄRGER über');
select 'fat:2,4 cat:3A ''a b'':1'::tsvector, 'a a:1 b:2B,2'::tsvector;
select 'a:0'::tsvector;
select 'a:1x'::tsvector;
select 'fat & (rat | !cat:*AB) <-> dog'::tsquery, 'a <2> b & ''it''''s'''::tsquery, '!a | b'::tsquery;
select 'a b'::tsquery;
select 'a &'::tsquery;
select to_tsquery('english', 'The & Fat & Rats'), to_tsquery('english', 'supernovae & !crab:*'), to_tsquery('english', 'fat <-> the <-> rats'), plainto_tsquery('english', 'The Fat Rats'), phraseto_tsquery('english', 'The Fat and the Rats');
select websearch_to_tsquery('english', '"supernovae stars" -crab'), websearch_to_tsquery('english', 'fat or rat'), websearch_to_tsquery('english', 'signal -"segmentation fault"'), websearch_to_tsquery('english', '""" )( dummy \\ query <->');
select to_tsvector('english', 'a fat cat sat on a mat') @@ to_tsquery('english', 'cat & rat'), to_tsvector('english', 'a fat cat sat on a mat') @@ to_tsquery('english', 'fat <-> cat'), to_tsvector('english', 'a fat cat sat on a mat') @@ to_tsquery('english', 'cat <-> mat'), to_tsvector('english', 'a fat cat sat on a mat') @@ to_tsquery('english', 'sat <3> mat'), to_tsvector('english', 'fat cats') @@ 'cat', 'fat cats' @@ 'cats';
select 'fat:1 cat:2 sat:3'::tsvector @@ 'fat <-> !cat', 'fat:1 cat:2 sat:3'::tsvector @@ '(fat | dog) <-> cat', 'fat:1 cat:2 sat:3'::tsvector @@ 'fat <-> (cat & sat)', 'fat cat'::tsvector @@ 'fat <-> cat', 'cat:1A'::tsvector @@ 'cat:B';
select length(v), strip(v), setweight(v, 'B'), setweight(v, 'A', '{cat}'), v || 'dog:1 cat:1', ts_delete(v, 'cat'), ts_delete(v, '{cat,fat}'), ts_filter(v, '{a}'), tsvector_to_array(v) from (select 'fat:2,4 cat:3A rat:5'::tsvector as v) s;
select * from unnest('fat:2,4 cat:3A rat'::tsvector);
select array_to_tsvector('{b,a,b}'), numnode('a & !b | c'::tsquery), querytree('a & !b'::tsquery), querytree('!b'::tsquery), 'a'::tsquery && 'b | c'::tsquery, 'a'::tsquery || 'b', !! 'a | b'::tsquery, 'a'::tsquery <-> 'b', tsquery_phrase('a', 'b', 3), 'a & b'::tsquery @> 'a', ts_rewrite('a & b'::tsquery, 'a'::tsquery, 'x | y'::tsquery);
select ts_rank(v, 'cat'), ts_rank(v, 'cat & sat'), ts_rank(v, 'cat | dog'), ts_rank(v, 'cat & sat', 1 | 2 | 8 | 32), ts_rank(v, 'cat', 16), ts_rank('{0.1, 0.2, 0.9, 1}', v, 'cat') from (select 'fat:1 cat:2 sat:3 cat:9B'::tsvector as v) s;
select ts_rank_cd(v, 'cat'), ts_rank_cd(v, 'cat & sat'), ts_rank_cd(v, 'fat <-> cat'), ts_rank_cd(v, 'cat & sat', 4 | 16 | 32), ts_rank_cd(v, 'cat & sat', 1) from (select 'fat:1 cat:2 sat:3 cat:9B'::tsvector as v) s;
select ts_headline('english', 'The most common type of search is to find all documents containing given query terms and return them in order of their similarity to the query.', to_tsquery('english', 'query & similarity'));
select ts_headline('english', 'Search terms may occur many times in a document, requiring ranking of the search matches to decide which occurrences to display in the result.', to_tsquery('english', 'search & term'), 'MaxFragments=10, MaxWords=7, MinWords=3, StartSel=<<, StopSel=>>');
select ts_headline('english', 'one two three', 'nothing'::tsquery), ts_headline('simple', '<i>fat</i> cat', 'cat'::tsquery, 'HighlightAll=true'), ts_headline('english', '{"a": "fat cats"}'::jsonb, 'cat'::tsquery);
select ts_headline('english', 'x', 'x'::tsquery, 'MinWords=9, MaxWords=5');
select to_tsvector('english', '{"a": "fat cats", "b": ["sat", 5]}'::jsonb), jsonb_to_tsvector('english', '{"a": "fat cats", "b": ["sat", 5]}', '["all"]'), jsonb_to_tsvector('simple', '{"a": "fat", "b": true}', '["key", "boolean"]');
select ts_lexize('english_stem', 'stars'), ts_lexize('english_stem', 'a'), ts_lexize('simple', 'Stars');
select * from ts_debug('english', 'a Fat-cat 5');
select * from ts_parse('default', 'foo 12 <a>');
select 'klingon'::regconfig;
create table docs (id int primary key, body text, v tsvector generated always as (to_tsvector('english', body)) stored);
insert into docs (id, body) values (1, 'PostgreSQL searches texts'), (2, 'A text about searching'), (3, 'Nothing of the kind');
select id, v from docs order by id;
select id from docs where v @@ plainto_tsquery('english', 'text search') order by ts_rank(v, plainto_tsquery('english', 'text search')) desc, id;
drop table docs;
select websearch_to_tsquery('simple', 'fat:A cat|dog or(rat) -"a b" or'), websearch_to_tsquery('simple', 'a or<b c:::d or ');
select to_tsvector('english', 'see http://www.example.com/ and https://example.com/a/b?c=1 or example.com'), to_tsvector('english', 'a.b/c /usr/lib/x.so');
select ts_rewrite('a & b & c', 'c & a', 'x'), ts_rewrite('a | !b', 'b', 'z'), ts_rewrite('a & (b | c) & d', 'c | b', 'e'), ts_rewrite('a <-> b', 'b <-> a', 'c');
set default_text_search_config = 'pg_catalog.simple';
select to_tsvector('The fat cats'), plainto_tsquery('The fat cats');
reset default_text_search_config;
-- Other languages.
select to_tsvector('french', 'Oh. Un beau cadeau. Oui oui, les chevaux mangeaient');
select to_tsquery('german', 'Häuser & laufende') @@ to_tsvector('german', 'Das Haus, das läuft');
select plainto_tsquery('spanish', 'los niños corrieron'), phraseto_tsquery('russian', 'новые books'), to_tsvector('swedish', 'och flickorna');
select ts_lexize('italian_stem', 'bellissime'), ts_lexize('dutch_stem', 'de');
select to_tsvector('klingon', 'x');
select websearch_to_tsquery('simple', 'abc <-> def'), websearch_to_tsquery('simple', 'a<b -. c -.d :e'), websearch_to_tsquery('simple', ', or a .or b');
-- A headline of json keeps the order of keys, and repeated ones.
select ts_headline('english', '{"zebra": "fat \"cats\"", "cat": [1.50, "a cat\\"], "zebra" : null}'::json, 'cat'::tsquery);

-- ts_stat
create table counted_text (v tsvector);
insert into counted_text values ('fat:1A,4 cat:2B'), ('fat:3 rat'), (null), ('');
select * from ts_stat('select v from counted_text');
select * from ts_stat('select v from counted_text;', 'aB') order by word;
select * from ts_stat('table counted_text -- all', 'x') order by word;
select w.word, nentry from (values ('fat')) d (w), ts_stat(format('select %L::tsvector', d.w)) w;
select * from ts_stat('select 1');
select * from ts_stat(null);
