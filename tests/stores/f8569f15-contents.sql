-- What the stores of f8569f15 hold beside contents.sql: the stored forms that this release added.
CREATE EXTENSION btree_gist;
CREATE EXTENSION citext;
CREATE EXTENSION pg_trgm;
CREATE TYPE mood AS ENUM ('sad', 'glad');
ALTER TYPE mood ADD VALUE 'calm' BEFORE 'glad';
CREATE TYPE place AS (city text, zip int);
CREATE DOMAIN percent AS int NOT NULL DEFAULT 0 CHECK (VALUE BETWEEN 0 AND 100);
CREATE COLLATION german (provider = icu, locale = 'de');
CREATE TABLE people (
    id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, mail citext UNIQUE, name text COLLATE german, feels mood, lives place, done percent,
    tags text[], doc jsonb, words tsvector, host inet, badge int UNIQUE NULLS NOT DISTINCT, seat int UNIQUE DEFERRABLE INITIALLY DEFERRED
);
INSERT INTO people (mail, name, feels, lives, done, tags, doc, words, host, badge, seat)
SELECT 'P' || n || '@example.com', 'Name ' || n, (enum_range(NULL::mood))[n % 3 + 1], ('City ' || n % 4, n)::place, n, ARRAY['all', 'mod' || n % 5],
    jsonb_build_object('n', n, 'odd', n % 2 = 1), to_tsvector('english', 'running number ' || n), '10.0.0.0'::inet + n, nullif(n, 7), n
FROM generate_series(1, 40) n;
CREATE INDEX people_lower ON people (lower(name));
CREATE INDEX people_feels ON people (feels, lives);
CREATE INDEX people_tags ON people USING gin (tags, doc jsonb_path_ops);
CREATE INDEX people_words ON people USING gin (words);
CREATE INDEX people_like ON people USING gin (name gin_trgm_ops);
COMMENT ON INDEX people_lower IS 'by name';
CREATE STATISTICS people_together ON feels, done FROM people;
UPDATE people SET tags = '{changed}' WHERE id % 10 = 0;
DELETE FROM people WHERE id = 13;

CREATE TABLE events (day date, id int, person int REFERENCES people ON DELETE SET NULL, PRIMARY KEY (day, id)) PARTITION BY RANGE (day);
CREATE TABLE events_jan PARTITION OF events FOR VALUES FROM ('2024-01-01') TO ('2024-02-01');
CREATE TABLE events_feb PARTITION OF events FOR VALUES FROM ('2024-02-01') TO ('2024-03-01') PARTITION BY HASH (id);
CREATE TABLE events_feb_0 PARTITION OF events_feb FOR VALUES WITH (MODULUS 2, REMAINDER 0);
CREATE TABLE events_feb_1 PARTITION OF events_feb FOR VALUES WITH (MODULUS 2, REMAINDER 1);
CREATE TABLE events_mar PARTITION OF events FOR VALUES FROM ('2024-03-01') TO ('2024-04-01');
CREATE TABLE events_rest PARTITION OF events DEFAULT;
CREATE INDEX ON events (person);
CREATE UNIQUE INDEX events_jan_id ON events_jan (id);
ALTER TABLE events_jan ADD CONSTRAINT early CHECK (id < 1000);
INSERT INTO events SELECT date '2024-01-01' + 2 * n, n, n % 10 + 1 FROM generate_series(1, 60) n;
DROP TABLE events_mar;

CREATE TABLE bookings (room int, during int4range, EXCLUDE USING gist (room WITH =, during WITH &&));
INSERT INTO bookings SELECT n % 3, int4range(n * 10, n * 10 + 5) FROM generate_series(1, 12) n;
CREATE TABLE towns (name text PRIMARY KEY);
CREATE TABLE capitals (country text) INHERITS (towns);
INSERT INTO towns VALUES ('Ulm');
INSERT INTO capitals VALUES ('Bern', 'CH');
CREATE MATERIALIZED VIEW moods AS SELECT feels, count(*) FROM people GROUP BY 1;
CREATE UNIQUE INDEX ON moods (feels);
CREATE VIEW glad WITH (security_barrier) AS SELECT id, feels FROM people WHERE feels = 'glad' WITH CHECK OPTION;

CREATE ROLE staff;
GRANT staff TO clerk;
ALTER ROLE clerk SET work_mem = '8MB';
CREATE TABLE notes (id int PRIMARY KEY, author name DEFAULT current_user, body text);
INSERT INTO notes VALUES (1, 'clerk', 'mine'), (2, 'reader', 'not mine');
ALTER TABLE notes ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON notes TO staff USING (author = current_user);
GRANT SELECT, INSERT ON notes TO staff;
GRANT SELECT (id, name) ON people TO clerk;
ALTER DEFAULT PRIVILEGES IN SCHEMA apart GRANT SELECT ON TABLES TO staff;
REVOKE EXECUTE ON FUNCTION pg_sleep(double precision) FROM PUBLIC;

-- A table that was locked as a whole keeps a mark in its descriptor, and lock keys beside its rows.
CREATE TABLE locked (id int PRIMARY KEY, n int);
INSERT INTO locked VALUES (1, 1);
BEGIN;
LOCK TABLE locked IN EXCLUSIVE MODE;
UPDATE locked SET n = 2;
COMMIT;
INSERT INTO locked VALUES (2, 2);
CREATE TABLE rewritten (id int PRIMARY KEY, n int UNIQUE);
INSERT INTO rewritten VALUES (9, 9);
TRUNCATE rewritten;
INSERT INTO rewritten VALUES (1, 1), (2, 2);
ALTER TABLE rewritten ALTER n TYPE text;
REINDEX TABLE rewritten;
ALTER TABLE rewritten ADD CONSTRAINT unproven CHECK (id > 1) NOT VALID;
ANALYZE;

CREATE DATABASE spread PRIMARY REGION "eu-west";
\connect spread
CREATE TABLE rates (code text PRIMARY KEY) LOCALITY GLOBAL;
CREATE TABLE accounts (id int PRIMARY KEY, mail text UNIQUE, code text REFERENCES rates) LOCALITY REGIONAL BY ROW;
INSERT INTO rates VALUES ('EUR');
INSERT INTO accounts VALUES (1, 'a', 'EUR'), (2, 'b', NULL);
