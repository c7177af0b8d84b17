-- Indexes in the order of a language. The queries select indexed columns only, so that they read the index.
-- database: TEMPLATE template0 LOCALE 'C.UTF-8' LOCALE_PROVIDER icu ICU_LOCALE 'en-US'
CREATE TABLE word (id int PRIMARY KEY, w text, v varchar(20) COLLATE "cs-x-icu", n int);
INSERT INTO word SELECT id, w, w, id % 2 FROM unnest(ARRAY['a', 'A', 'ab', 'a b', 'a-b', 'Ab', 'ä', 'B', 'b', 'c', 'chata', 'cz', 'h', 'Müller', 'Mull', 'Z', 'Я', '', '10', '9', NULL, E'a\u0001']) WITH ORDINALITY AS u (w, id);
CREATE INDEX by_word ON word (w, id);
CREATE INDEX by_czech ON word (v DESC NULLS LAST);
CREATE INDEX by_number ON word (n, w DESC);
CREATE INDEX by_lower ON word (lower(w));
SELECT indexdef FROM pg_indexes WHERE tablename = 'word' ORDER BY 1;
SELECT w, id FROM word ORDER BY w, id LIMIT 30;
SELECT w FROM word ORDER BY w DESC LIMIT 4;
SELECT w FROM word ORDER BY w COLLATE "C" LIMIT 8;
SELECT w FROM word ORDER BY w COLLATE "sv-x-icu" DESC LIMIT 4;
SELECT w FROM word WHERE w > 'a' AND w <= 'B' ORDER BY w;
SELECT w FROM word WHERE 'b' > w AND w >= 'A' ORDER BY w DESC LIMIT 3;
SELECT w FROM word WHERE w > 'Z' COLLATE "C" ORDER BY w;
SELECT w FROM word WHERE w > 'Z' COLLATE "sv-x-icu" ORDER BY w;
SELECT w FROM word WHERE w IS NULL OR w IN ('A', 'b') ORDER BY w;
SELECT w FROM word WHERE w > NULL;
SELECT w, id FROM word WHERE (w, id) > ('ab', 2) ORDER BY w, id LIMIT 3;
SELECT w, id FROM word WHERE (w, id) <= ('ab', 3) ORDER BY w DESC, id DESC LIMIT 3;
-- params: ab | 3
SELECT w, id FROM word WHERE (w, id) > ($1, $2) ORDER BY w, id LIMIT 3;
-- params: c
SELECT v FROM word WHERE v > $1 ORDER BY v NULLS FIRST LIMIT 4;
SELECT v FROM word WHERE v BETWEEN 'cz' AND 'i' ORDER BY v DESC NULLS LAST;
SELECT w FROM word WHERE n = 1 AND w < 'c' ORDER BY w DESC LIMIT 4;
SELECT w FROM word WHERE n IN (0, 1) ORDER BY w DESC LIMIT 4;
SELECT id FROM word WHERE lower(w) >= 'b' AND lower(w) < 'n' ORDER BY id;
SELECT w FROM word WHERE w LIKE 'a%' ORDER BY w;
SELECT w FROM word WHERE w LIKE 'Mü%' ORDER BY w;
SELECT w FROM word WHERE n = 0 AND w LIKE 'a %' ORDER BY w;
SELECT v FROM word WHERE v LIKE 'c%' ORDER BY v;
SELECT v FROM word WHERE v LIKE 'chat%' ORDER BY v;
SELECT min(w), max(w), min(w COLLATE "C"), max(v COLLATE "C") FROM word;
SELECT min(v COLLATE "C") FROM word WHERE v > 'a';
SELECT a.id, (SELECT b.w FROM word b WHERE b.w > a.w ORDER BY b.w LIMIT 1) FROM word a ORDER BY 1;
SELECT w FROM word WHERE w >= 'h' ORDER BY w LIMIT 2 FOR UPDATE;
UPDATE word SET w = upper(w) WHERE w BETWEEN 'b' AND 'd';
DELETE FROM word WHERE w < 'a';
SELECT w FROM word WHERE w < 'h' ORDER BY w;
ALTER TABLE word ALTER w TYPE text COLLATE "sv-x-icu";
SELECT w FROM word WHERE w > 'z' ORDER BY w;
ALTER TABLE word ALTER w TYPE text COLLATE "C";
REINDEX TABLE word;
SELECT w FROM word WHERE w > 'Z' ORDER BY w;

-- Uniqueness, upserts and foreign keys.
CREATE TABLE account (id int PRIMARY KEY, name text UNIQUE, nick text UNIQUE DEFERRABLE);
CREATE TABLE post (id int PRIMARY KEY, author text REFERENCES account (name) ON UPDATE CASCADE);
CREATE INDEX ON post (author);
INSERT INTO account VALUES (1, 'ann', 'x'), (2, 'Ann', 'X'), (3, E'ann\u0001', NULL), (4, NULL, NULL), (5, NULL, NULL);
INSERT INTO account VALUES (6, 'Ann', 'y');
INSERT INTO account VALUES (6, 'bob', 'X');
UPDATE account SET nick = CASE nick WHEN 'x' THEN 'X' ELSE 'x' END WHERE id < 3;
INSERT INTO account VALUES (7, 'Ann', 'z') ON CONFLICT (name) DO UPDATE SET nick = excluded.nick RETURNING id;
INSERT INTO post VALUES (1, 'Ann'), (2, 'ann');
INSERT INTO post VALUES (3, 'ANN');
DELETE FROM account WHERE name = 'ann';
UPDATE account SET name = 'Änne' WHERE name = 'Ann';
SELECT p.id, a.id, a.nick FROM post p JOIN account a ON a.name = p.author ORDER BY author;
CREATE UNIQUE INDEX ON account (lower(left(name, 3)));

-- A primary key keeps byte order, also if it is made of an index.
CREATE TABLE tag (name text NOT NULL);
INSERT INTO tag VALUES ('b'), ('A'), ('a'), ('B');
CREATE UNIQUE INDEX tag_name ON tag (name);
ALTER TABLE tag ADD PRIMARY KEY USING INDEX tag_name;
SELECT name FROM tag WHERE name > 'a' ORDER BY name LIMIT 2;
CREATE INDEX ON tag (name);
SELECT name FROM tag WHERE name > 'a' ORDER BY name LIMIT 2;
CREATE TEMP TABLE tag_copy (LIKE tag INCLUDING ALL);
INSERT INTO tag_copy TABLE tag;
SELECT name FROM tag_copy WHERE name > 'a' ORDER BY name LIMIT 2;

-- Partitions are in byte order, and their indexes need not be.
CREATE TABLE part (k text COLLATE "C", w text) PARTITION BY RANGE (k);
CREATE TABLE part_upper PARTITION OF part FOR VALUES FROM ('A') TO ('a');
CREATE INDEX ON part (k COLLATE "en-x-icu");
CREATE INDEX ON part (w);
CREATE TABLE part_lower (w text UNIQUE, k text COLLATE "C");
INSERT INTO part_lower VALUES ('a', 'a'), ('B', 'c');
ALTER TABLE part ATTACH PARTITION part_lower FOR VALUES FROM ('a') TO (MAXVALUE);
INSERT INTO part VALUES ('B', 'b'), ('D', 'A');
INSERT INTO part VALUES ('d', 'B');
SELECT k FROM part ORDER BY k COLLATE "en-x-icu" LIMIT 3;
SELECT k FROM part WHERE k > 'a' COLLATE "en-x-icu" ORDER BY k;
SELECT w FROM part WHERE w > 'a' ORDER BY w LIMIT 2;
ALTER TABLE part DETACH PARTITION part_lower;
INSERT INTO part_lower VALUES ('B', 'e');
SELECT w FROM part_lower WHERE w >= 'a' ORDER BY w;
SELECT w FROM part_lower WHERE w = 'B';

-- Lists and hashes need equality only. A list this long is searched by halves, in byte order.
CREATE TABLE listed (k text, c varchar(5) COLLATE "sv-x-icu") PARTITION BY LIST (k);
CREATE TABLE listed_1 PARTITION OF listed FOR VALUES IN ('a', 'B', 'c', 'D', 'e', 'F', 'ä') PARTITION BY HASH (c);
CREATE TABLE listed_10 PARTITION OF listed_1 FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE listed_11 PARTITION OF listed_1 FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE TABLE listed_2 PARTITION OF listed FOR VALUES IN ('A', 'b', 'C', 'd', 'E', 'f', 'Z') PARTITION BY LIST (c);
CREATE TABLE listed_20 PARTITION OF listed_2 FOR VALUES IN ('A', 'b', 'C', 'd', 'E', 'ö', 'Z');
CREATE TABLE listed_21 PARTITION OF listed_2 DEFAULT;
CREATE TABLE listed_other PARTITION OF listed DEFAULT;
INSERT INTO listed SELECT k, k FROM unnest('{a,B,c,D,e,F,ä,A,b,C,d,E,f,Z,q}'::text[]) AS k;
SELECT tableoid::regclass, k FROM listed ORDER BY k;
SELECT k FROM listed WHERE k = 'B' AND c = 'B';
-- params: Z
SELECT k FROM listed WHERE k = $1 AND c = $1;
SELECT k FROM listed WHERE k > 'd' AND c < 'ä' ORDER BY k;
ALTER TABLE listed RENAME k TO key;
UPDATE listed SET key = 'E' WHERE key = 'q' RETURNING tableoid::regclass;
