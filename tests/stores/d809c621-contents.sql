-- What the stores of d809c621 hold beside contents.sql: the stored forms of cluster version 8.

-- Routines.
CREATE FUNCTION doubled(n int) RETURNS int IMMUTABLE STRICT RETURN n * 2;
CREATE FUNCTION doubled(t text, glue text DEFAULT '-') RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT t || glue || t';
CREATE FUNCTION digit_sum(n int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS $$
DECLARE total int := 0;
BEGIN
    WHILE n > 0 LOOP total := total + n % 10; n := n / 10; END LOOP;
    RETURN total;
END $$;
CREATE FUNCTION first_of(VARIADIC items anyarray) RETURNS anyelement LANGUAGE sql AS 'SELECT items[1]';
CREATE FUNCTION children_of(parent int) RETURNS TABLE (id int, b int) STABLE ROWS 2
BEGIN ATOMIC SELECT c.id, c.b FROM children c WHERE c.a = parent ORDER BY c.id; END;
CREATE FUNCTION count_kinds() RETURNS bigint LANGUAGE sql SECURITY DEFINER SET search_path = public AS 'SELECT count(*) FROM kinds';
REVOKE EXECUTE ON FUNCTION count_kinds() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION count_kinds() TO clerk;
COMMENT ON FUNCTION count_kinds() IS 'for clerks';
CREATE AGGREGATE doubled_product(int) (SFUNC = int4mul, STYPE = int, INITCOND = '1', FINALFUNC = doubled);
CREATE TABLE journal (id serial PRIMARY KEY, entry text);
CREATE PROCEDURE note(what text, INOUT entries bigint DEFAULT NULL) LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO journal (entry) VALUES (what);
    COMMIT;
    SELECT count(*) INTO entries FROM journal;
END $$;
CALL note('created');

-- Triggers.
CREATE TABLE stock (id int PRIMARY KEY, name text, amount int CHECK (doubled(amount) < 1000), twice int DEFAULT doubled(21));
INSERT INTO stock (id, name, amount) SELECT n, 'item ' || n, n FROM generate_series(1, 30) n;
CREATE INDEX stock_digits ON stock (digit_sum(amount));
CREATE VIEW scarce AS SELECT id, doubled(name) AS label FROM stock WHERE amount < 3;
CREATE FUNCTION prefix_name() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.name := TG_ARGV[0] || NEW.name; RETURN NEW; END $$;
CREATE FUNCTION log_rows() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN INSERT INTO journal (entry) SELECT TG_OP || ' of ' || count(*) FROM changed; RETURN NULL; END $$;
CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE '% refuses %', TG_NAME, TG_OP; END $$;
CREATE FUNCTION restock() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN UPDATE stock SET amount = 50 WHERE id = OLD.id; RETURN OLD; END $$;
CREATE TRIGGER prefixed BEFORE INSERT ON stock FOR EACH ROW WHEN (NEW.amount > 100) EXECUTE FUNCTION prefix_name('bulk ');
CREATE TRIGGER logged AFTER UPDATE ON stock REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION log_rows();
CREATE CONSTRAINT TRIGGER renamed AFTER UPDATE OF name ON stock DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION refuse();
CREATE TRIGGER disabled BEFORE DELETE ON stock FOR EACH ROW EXECUTE FUNCTION refuse();
ALTER TABLE stock DISABLE TRIGGER disabled;
CREATE TRIGGER restocked INSTEAD OF DELETE ON scarce FOR EACH ROW EXECUTE FUNCTION restock();
UPDATE stock SET amount = amount + 1 WHERE id > 25;

-- Types, operators, casts and text search objects.
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TYPE padded AS (code bpchar, n int);
CREATE DOMAIN lucky AS int CHECK (digit_sum(VALUE) = 7);
CREATE DOMAIN bytewise AS text COLLATE "C";
CREATE FUNCTION is_near(a int, b int) RETURNS boolean IMMUTABLE RETURN abs(a - b) <= 1;
CREATE OPERATOR ~=~ (LEFTARG = int, RIGHTARG = int, FUNCTION = is_near, COMMUTATOR = ~=~);
CREATE FUNCTION score(m mood) RETURNS int IMMUTABLE RETURN CASE m WHEN 'glad' THEN 1 ELSE -1 END;
CREATE CAST (mood AS int) WITH FUNCTION score(mood) AS ASSIGNMENT;
CREATE TEXT SEARCH DICTIONARY stems (TEMPLATE = snowball, LANGUAGE = german);
CREATE TEXT SEARCH CONFIGURATION catalogue (COPY = simple);
ALTER TEXT SEARCH CONFIGURATION catalogue ALTER MAPPING FOR asciiword WITH stems;
CREATE VIEW near_ten AS SELECT id, 'glad'::mood::int AS score FROM stock WHERE amount ~=~ 10;
CREATE EXTENSION btree_gist;
CREATE EXTENSION citext;
CREATE EXTENSION cube;
CREATE EXTENSION intarray;
CREATE EXTENSION ltree;
CREATE TABLE samples (
    id int PRIMARY KEY, key padded UNIQUE, luck lucky, mail citext UNIQUE, path ltree, pattern lquery, box cube, wanted query_int,
    span interval, finder jsonpath, body text, doc jsonb
);
INSERT INTO samples VALUES
    (1, '("a ",1)', 16, 'Ä@example.com', 'top.science.stars', '*.stars', '(1,2),(3,4)', '1&2', 'infinity', '$.n.integer()', 'Katzen', '{"n": "1"}'),
    (2, '(b,2)', 25, 'b@example.com', 'top.arts', 'top.*{1}', '(5)', '1|!3', '-infinity', '$.n.string()', 'Hunde', '{"n": 2}');
CREATE INDEX samples_path ON samples USING gist (path);
CREATE INDEX samples_span ON samples (span);
CREATE INDEX samples_body ON samples USING gin (to_tsvector('catalogue', body));
CREATE INDEX samples_doc ON samples USING gin (doc jsonb_path_ops);

-- Collations in keys.
CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TABLE words (word text COLLATE "sv-x-icu" PRIMARY KEY, login text COLLATE any_case, plain bytewise);
INSERT INTO words VALUES ('ä', 'Ann', 'É'), ('b', 'Bob', 'é'), ('A', 'Cy', 'E'), ('a', 'Di', 'e'), ('Z', 'Ed', 'z');
CREATE INDEX words_lower ON words (lower(plain));
CREATE TABLE names (name text COLLATE "de-x-icu") PARTITION BY RANGE (name);
CREATE TABLE names_early PARTITION OF names FOR VALUES FROM (MINVALUE) TO ('m');
CREATE TABLE names_late PARTITION OF names FOR VALUES FROM ('m') TO (MAXVALUE);
INSERT INTO names VALUES ('Ärmel'), ('Zug'), ('apfel');

-- Columns and constraints.
CREATE TABLE rooms (id int, valid daterange, PRIMARY KEY (id, valid WITHOUT OVERLAPS));
CREATE TABLE stays (room int, valid daterange, FOREIGN KEY (room, PERIOD valid) REFERENCES rooms (id, PERIOD valid));
INSERT INTO rooms VALUES (1, '[2024-01-01,2024-02-01)'), (1, '[2024-02-01,2024-03-01)');
INSERT INTO stays VALUES (1, '[2024-01-20,2024-02-10)');
CREATE TABLE boxes (
    side int CONSTRAINT side_given NOT NULL, volume int GENERATED ALWAYS AS (side * side * side) VIRTUAL,
    item int REFERENCES stock NOT ENFORCED, CONSTRAINT small CHECK (side < 3) NOT ENFORCED
);
INSERT INTO boxes (side, item) VALUES (2, 1), (3, 999);
ALTER TABLE boxes ALTER side SET (n_distinct = 2);
CREATE TABLE orders (id int PRIMARY KEY, item int, remark text) PARTITION BY RANGE (id);
CREATE TABLE orders_low PARTITION OF orders FOR VALUES FROM (0) TO (100);
CREATE TABLE orders_high (remark text, item int, id int NOT NULL);
INSERT INTO orders_high VALUES ('attached', 5, 100);
ALTER TABLE orders ATTACH PARTITION orders_high FOR VALUES FROM (100) TO (200);
ALTER TABLE orders_low ADD FOREIGN KEY (item) REFERENCES stock;
CREATE TABLE refunds (id int REFERENCES orders_high);
INSERT INTO orders VALUES (1, 4, 'low'), (101, 999, 'high');
INSERT INTO refunds VALUES (101);

-- Definitions that refer to ids, and a rename after them.
CREATE TABLE draft (id int, title text);
INSERT INTO draft VALUES (1, 'pinned');
CREATE VIEW titles AS SELECT title FROM draft;
ALTER TABLE draft RENAME title TO heading;
ALTER TABLE draft RENAME TO article;

-- Reading xmin marks the table's descriptor.
CREATE TABLE versioned (id int PRIMARY KEY, n int);
INSERT INTO versioned VALUES (1, 1), (2, 2);
SELECT xmin FROM versioned;
UPDATE versioned SET n = 3 WHERE id = 2;

CREATE ROLE staff;
GRANT staff TO clerk WITH INHERIT FALSE, SET TRUE;
GRANT staff TO reader WITH INHERIT TRUE, SET FALSE;
NOTIFY news, 'before the restart';
ANALYZE;

CREATE FUNCTION log_drop() RETURNS event_trigger LANGUAGE plpgsql AS $$
BEGIN INSERT INTO journal (entry) SELECT 'dropped ' || object_identity FROM pg_event_trigger_dropped_objects() WHERE original; END $$;
CREATE EVENT TRIGGER drops ON sql_drop WHEN TAG IN ('DROP VIEW') EXECUTE FUNCTION log_drop();

CREATE DATABASE bytes TEMPLATE template0 ENCODING 'SQL_ASCII' LOCALE 'C';
CREATE DATABASE nordic TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'sv';
\connect nordic
CREATE TABLE towns (name text PRIMARY KEY);
INSERT INTO towns VALUES ('Örebro'), ('Ystad'), ('Åre'), ('arboga');
