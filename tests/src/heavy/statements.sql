-- Statements that run for many seconds when left alone, one for each kind of work that a client can ask for.
--
-- An entry begins with its name and ends before the next one. Under the name may stand what is said before the statement, in the same session
-- (`-- first:`) or, after that, in another one (`-- beside:`). None of them comes to its end, so all find the tables as the first block makes them.
--   :rows              rows of the large tables
--   {3, OR: id = #}    the text behind the colon three times, joined by the one before it, with 1, 2, 3 for #: `id = 1 OR id = 2 OR id = 3`

-- tables
CREATE TABLE account (id int PRIMARY KEY, name text NOT NULL);
INSERT INTO account SELECT n, 'account ' || n FROM generate_series(0, 9999) n;
CREATE TABLE ledger (id int PRIMARY KEY, account int NOT NULL, amount int NOT NULL, note text NOT NULL);
INSERT INTO ledger SELECT n, n % 10000, n % 777, md5(n::text) FROM generate_series(1, :rows) n;
CREATE TABLE posting (id int PRIMARY KEY, account int REFERENCES account ON DELETE CASCADE);
INSERT INTO posting SELECT n, n % 10000 FROM generate_series(1, :rows) n;
CREATE TABLE remark (id int PRIMARY KEY, account int REFERENCES account ON DELETE SET NULL, CHECK (account IS NOT NULL OR length(md5(repeat(md5(id::text), 100000))) = 32));
INSERT INTO remark SELECT n, n FROM generate_series(1, 1000) n;
CREATE TABLE archive (id int, account int, amount int, note text);

-- cross join
SELECT count(*) FROM generate_series(1, 100000) a, generate_series(1, 100000) b;

-- nested loop over tables
SELECT count(*) FROM ledger a CROSS JOIN ledger b JOIN ledger c ON a.amount + b.amount + c.amount < a.account - b.account - c.account - 10000;

-- scan with a filter
SELECT count(*) FROM ledger WHERE md5(repeat(note, 10000)) = note;

-- scan of a table sent to the client
SELECT a.* FROM ledger a, generate_series(1, 1000);

-- aggregates over columns
SELECT {1500, ,: sum(amount + #)} FROM ledger;

-- reads validated again
-- first: BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT count(*) FROM ledger WHERE id < 20000 AND md5(repeat(note, 5000)) = note;
-- beside: UPDATE account SET name = name || '.' WHERE id = 0; UPDATE ledger SET amount = amount WHERE id = 7;
UPDATE account SET name = 'new' WHERE id = 0; COMMIT;

-- sort in memory
-- first: SET work_mem = '2GB';
SELECT count(*) FROM (SELECT md5(n::text) FROM generate_series(1, 5000000) n ORDER BY 1 OFFSET 1) s;

-- sort on disk
-- first: SET work_mem = '4MB';
SELECT count(*) FROM (SELECT md5(n::text) FROM generate_series(1, 5000000) n ORDER BY 1 OFFSET 1) s;

-- hash join
SELECT count(*) FROM generate_series(1, 200000) a JOIN generate_series(1, 200000) b ON a % 10 = b % 10 WHERE a + b < 0;

-- hash join on disk
-- first: SET work_mem = '4MB';
SELECT count(*) FROM generate_series(1, 5000000) a JOIN generate_series(1, 5000000) b ON a::text = b::text;

-- lookups in an index
SELECT count(note) FROM generate_series(1, 100000000) n JOIN LATERAL (SELECT note FROM ledger WHERE id = n % 1000 OFFSET 0) l ON true;

-- many groups
SELECT count(*) FROM (SELECT md5(n::text), count(*) FROM generate_series(1, 10000000) n GROUP BY 1) s;

-- distinct values
SELECT count(DISTINCT md5(n::text)) FROM generate_series(1, 10000000) n;

-- window function
SELECT max(m) FROM (SELECT max(n) OVER (ORDER BY n ROWS BETWEEN 2000 PRECEDING AND 2000 FOLLOWING) m FROM generate_series(1, 1000000) n) s;

-- set operations
SELECT count(*) FROM (SELECT n::text FROM generate_series(1, 5000000) n EXCEPT SELECT n::text FROM generate_series(2, 5000000) n) s;

-- recursive query
WITH RECURSIVE t (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM t WHERE n < 1000000000) SELECT count(*) FROM t;

-- correlated subquery
SELECT max((SELECT count(*) FROM ledger b WHERE b.amount > a.amount AND b.note > a.note)) FROM ledger a;

-- string_agg
SELECT max((SELECT length(string_agg(note, ', ')) FROM ledger WHERE id > n)) FROM generate_series(1, 10000) n;

-- array_agg
SELECT max((SELECT cardinality(array_agg(note)) FROM ledger WHERE id > n)) FROM generate_series(1, 10000) n;

-- jsonb_object_agg
SELECT max((SELECT length(jsonb_object_agg(note, amount)::text) FROM ledger WHERE id > n)) FROM generate_series(1, 10000) n;

-- ordered aggregate
SELECT max((SELECT array_length(array_agg(note ORDER BY note DESC), 1) FROM ledger WHERE id > n)) FROM generate_series(1, 10000) n;

-- index that is built
CREATE INDEX ON ledger (amount) WHERE md5(repeat(note, 10000)) <> note;

-- constraint that is added
ALTER TABLE ledger ADD CHECK (length(md5(repeat(note, 10000))) = 32);

-- foreign key that is added
ALTER TABLE ledger ADD FOREIGN KEY (account) REFERENCES account, ADD CHECK (length(md5(repeat(note, 10000))) = 32);

-- column of another type
ALTER TABLE ledger ALTER COLUMN note TYPE int USING length(md5(repeat(note, 10000)));

-- large update
UPDATE ledger SET note = md5(repeat(note, 10000));

-- large delete
DELETE FROM ledger WHERE length(md5(repeat(note, 10000))) = 32;

-- delete that cascades
DELETE FROM account;

-- insert from a query
INSERT INTO archive SELECT n, n, n, md5(n::text) FROM generate_series(1, 100000000) n;

-- table from a query
CREATE TABLE copied AS SELECT n, md5(n::text) FROM generate_series(1, 100000000) n;

-- rows that are locked
-- first: BEGIN;
SELECT count(*) FROM (SELECT 1 FROM ledger WHERE md5(repeat(note, 10000)) <> note FOR UPDATE) s;

-- copy out
COPY (SELECT n, md5(n::text) FROM generate_series(1, 1000000000) n) TO STDOUT;

-- copy in
COPY archive FROM STDIN;

-- where of many conditions
SELECT count(*) FROM ledger WHERE {30000, OR: (amount = # AND account < #)};

-- many values
SELECT count(*) FROM (VALUES {50000, ,: (#, 'value #', # * 2)}) v;

-- deep nesting
SELECT count(*) FROM {100, : (SELECT n + # AS n FROM} generate_series(1, 1000000000) n {100, : ) n};

-- many joins
SELECT count(*) FROM account a0 {60, : JOIN account a# ON a#.id = a0.id};

-- regular expression
SELECT max(length(regexp_replace(repeat(md5(n::text) || ' ', 1000000), '[a-f]+([0-9])', '\1', 'g'))) FROM generate_series(1, 1000) n;

-- like
SELECT count(*) FROM generate_series(1, 10000) n WHERE repeat('ab', 10000000 + n) LIKE '%a%b%a_c%';

-- json that is read
SELECT max(jsonb_array_length(('[' || repeat('{"a": [1, 2, {"b": null}]}, ', 300000 + n) || '1]')::jsonb)) FROM generate_series(1, 1000) n;

-- jsonb containment
SELECT j @> j FROM (SELECT jsonb_agg(jsonb_build_object('a', n)) AS j FROM generate_series(1, 20000) n) x, generate_series(1, 1000);

-- polygons
SELECT polygon(30000, circle '<(0,0),10>') <-> polygon(30000 + n, circle '<(50,0),9>') FROM generate_series(1, 1000) n;

-- bit string that is searched
SELECT position((repeat('0', 400000 + n) || '1')::varbit IN repeat('0', 900000)::varbit) FROM generate_series(1, 1000) n;

-- json that is written
SELECT max(length(to_json(array_fill(repeat('"', n), ARRAY[1000000]))::text)) FROM generate_series(1, 1000) n;

-- cast of a long value
SELECT max(cardinality(('{' || repeat('1, ', 3000000) || n || '}')::int[])) FROM generate_series(1, 1000) n;

-- long numbers
SELECT max(length((repeat('7', 100000) || n)::numeric::text)) FROM generate_series(1, 100000) n;

-- power
SELECT count(*) FROM generate_series(1, 100000) n WHERE 1.0000001 ^ (100000000 + n + 0.5) = 0;

-- factorial
SELECT max(length(factorial(30000 + n)::text)) FROM generate_series(1, 1000) n;

-- long strings
SELECT max(length(lpad('', 100000000, n::text))) FROM generate_series(1, 1000) n;

-- series
SELECT count(*) FROM generate_series(1, 1000000000000);

-- catalog
SELECT count(*) FROM pg_attribute a, pg_class c, pg_type t WHERE length(format_type(t.oid, a.atttypmod) || c.relname) < 0;

-- information schema
SELECT count(*) FROM information_schema.columns a, information_schema.columns b, information_schema.columns c WHERE a.data_type < b.column_default;

-- block without an end
DO $$ BEGIN LOOP NULL; END LOOP; END $$;

-- block of statements
DO $$ DECLARE n int := 0; BEGIN LOOP n := n + 1; PERFORM name FROM account WHERE id = n % 1000; END LOOP; END $$;

-- block that catches everything
DO $$ BEGIN LOOP BEGIN PERFORM 1 / 0; EXCEPTION WHEN OTHERS THEN NULL; END; END LOOP; END $$;

-- analyze
ANALYZE {300, ,: ledger};

-- explain analyze
EXPLAIN ANALYZE SELECT count(*) FROM generate_series(1, 100000) a, generate_series(1, 100000) b;
