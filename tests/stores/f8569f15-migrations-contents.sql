-- Rows and index entries in the forms of cluster version 7, which the upgrade migrates or must go on reading.
-- Stored expressions ignore collations.
CREATE TABLE word (c text COLLATE "C");
CREATE INDEX word_lower ON word (lower(c));
CREATE TABLE split (c text COLLATE "C") PARTITION BY LIST (lower(c));
CREATE TABLE small PARTITION OF split FOR VALUES IN ('é');
CREATE TABLE other PARTITION OF split DEFAULT;
INSERT INTO word VALUES ('É');
INSERT INTO split VALUES ('É');
-- The trailing blanks of a bpchar attribute count.
CREATE TYPE padded AS (c bpchar, n int);
CREATE TABLE single (k padded PRIMARY KEY);
CREATE TABLE twins (id int, k padded UNIQUE);
INSERT INTO single VALUES ('("a ",1)');
INSERT INTO twins VALUES (1, '("a ",1)'), (2, '("a  ",1)');
-- Indexes are in byte order.
CREATE TABLE swedish (w text COLLATE "sv-x-icu" UNIQUE);
INSERT INTO swedish VALUES ('ä'), ('b'), ('A'), ('a'), ('Z');
