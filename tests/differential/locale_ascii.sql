-- A database in which only ASCII has letters.
-- database: TEMPLATE template0 LOCALE 'C'
SELECT datlocprovider, datcollate, datctype, daticulocale FROM pg_database WHERE datname = current_database();
SELECT current_setting('lc_collate'), current_setting('lc_ctype');
SELECT lower('ÄB'), upper('äb'), initcap('äb éc'), 'Ä' ILIKE 'ä', 'A' ILIKE 'a', 'Ä' ~* 'ä', 'ä' ~ '\w', regexp_replace('aä', '[[:alpha:]]', '-', 'g');
SELECT lower('ÄB' COLLATE "und-x-icu"), lower('ÄB' COLLATE "default"), collation for ('a'::text);
CREATE TABLE person (id int PRIMARY KEY, name text CHECK (upper(name) <> 'Ö'), folded text GENERATED ALWAYS AS (lower(name)) STORED);
CREATE UNIQUE INDEX ON person (lower(name));
INSERT INTO person VALUES (1, 'Ä'), (2, 'ä'), (3, 'B'), (4, 'ö');
INSERT INTO person VALUES (5, 'b');
INSERT INTO person VALUES (5, 'b') ON CONFLICT (lower(name)) DO UPDATE SET id = 6;
SELECT * FROM person ORDER BY id;
SELECT id FROM person WHERE lower(name) = 'ä';
SELECT id FROM person WHERE name ILIKE ANY (ARRAY['ä', 'b']) ORDER BY 1;
-- params: Ä
SELECT id FROM person WHERE lower(name) = lower($1);
CREATE FUNCTION fold(t text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN lower(t); END $$;
SELECT fold('ÄB');
CREATE DOMAIN small AS text CHECK (VALUE = lower(VALUE));
SELECT 'Ä'::small;
SELECT 'A'::small;
CREATE TABLE defaulted (v text DEFAULT upper('äb'));
INSERT INTO defaulted DEFAULT VALUES RETURNING v;
CREATE DATABASE bad_locale TEMPLATE template0 LOCALE 'xx_XX.UTF-8';
CREATE DATABASE bad_locale TEMPLATE template0 LOCALE_PROVIDER other;
CREATE DATABASE bad_locale TEMPLATE template0 LOCALE_PROVIDER icu;
CREATE DATABASE bad_locale TEMPLATE template0 ICU_LOCALE 'sv';
-- Text search, trigrams and like_regex.
CREATE EXTENSION pg_trgm;
CREATE EXTENSION citext;
SELECT to_tsvector('simple', 'Émile ÀB—x Привет € a²'), to_tsquery('simple', 'ÉA & b'), plainto_tsquery('english', 'ÄPPLES'), ts_lexize('simple', 'ÉA');
SELECT show_trgm('ÉmiÉle é aB'), similarity('äbc', 'öbc'), word_similarity('Ä', 'Ä');
CREATE TABLE note (id int PRIMARY KEY, body text, tags jsonb);
INSERT INTO note VALUES (1, 'Äpfel', '"É"'), (2, 'äpfel', '"é"'), (3, 'abÉcd', '"e"');
SELECT id FROM note WHERE to_tsvector('simple', body) @@ to_tsquery('simple', 'äpfel');
SELECT id FROM note WHERE tags @? '$ ? (@ like_regex "é" flag "i")' ORDER BY 1;
SELECT id FROM note WHERE tags @? '$ ? (@ like_regex "\\w")';
CREATE INDEX ON note USING gin (to_tsvector('simple', body));
CREATE INDEX ON note USING gin (body gin_trgm_ops);
SELECT id FROM note WHERE to_tsvector('simple', body) @@ 'Äpfel';
SELECT id FROM note WHERE body % 'ab cd';
SELECT 'äB'::citext = 'äb', 'é'::text::citext < 'Z';
SELECT 'Ä'::citext = 'ä';
