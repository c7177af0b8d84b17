CREATE TABLE plain (a int, b text);
CREATE TABLE empty ();
CREATE TABLE "Odd ""Schema"."select" ("Key" int PRIMARY KEY, "a;b" text DEFAULT E'it''s\\\n;', feeling mood DEFAULT 'ok');
COMMENT ON TABLE "Odd ""Schema"."select" IS E'a ''comment'' with \\ and\n;';
COMMENT ON COLUMN "Odd ""Schema"."select"."a;b" IS 'of a column';
CREATE UNLOGGED TABLE account (
    id serial PRIMARY KEY,
    number bigint GENERATED ALWAYS AS IDENTITY (START 10 INCREMENT -2 MAXVALUE 100 CYCLE),
    name varchar(20) COLLATE "C" NOT NULL UNIQUE NULLS NOT DISTINCT,
    balance numeric(10, 2) DEFAULT 0 CHECK (balance >= 0),
    doubled numeric GENERATED ALWAYS AS (balance * 2) STORED,
    tags text[],
    opened timestamptz(3) DEFAULT now(),
    during int4range,
    EXCLUDE USING gist (during WITH &&) WHERE (balance > 0)
) WITH (fillfactor = 70);
CREATE INDEX account_lower ON account (lower(name) DESC NULLS LAST) INCLUDE (balance) WHERE balance > 5;
CREATE INDEX account_tags ON account USING gin (tags);
ALTER TABLE account CONFIGURE ZONE USING num_replicas = 5, constraints = '[+region=eu]';
ALTER INDEX account@account_lower CONFIGURE ZONE USING lease_preferences = '[[+region=eu]]';
CREATE TABLE tree (id int, parent int, weight int);
CREATE UNIQUE INDEX tree_id ON tree (id);
ALTER TABLE tree ADD FOREIGN KEY (parent) REFERENCES tree (id) ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE tree ADD CHECK (weight > 0) NOT VALID;
CREATE TABLE leaf (node int REFERENCES tree (id), other int);
ALTER TABLE leaf ADD FOREIGN KEY (other) REFERENCES tree (id) NOT VALID;
CREATE TABLE base (a int NOT NULL DEFAULT 1 CHECK (a > 0), b text, g int GENERATED ALWAYS AS (a + 1) STORED);
CREATE TABLE heir (b text, c date) INHERITS (base);
CREATE TABLE reading (day date, sensor int, value real CHECK (value > 0), PRIMARY KEY (day, sensor)) PARTITION BY RANGE (day);
CREATE INDEX reading_value ON reading (value);
CREATE TABLE reading_2020 PARTITION OF reading FOR VALUES FROM ('2020-01-01') TO ('2021-01-01');
CREATE INDEX reading_2020_own ON reading_2020 (sensor);
ALTER PARTITION reading_2020 OF TABLE reading CONFIGURE ZONE USING num_replicas = 7;
CREATE TABLE reading_rest PARTITION OF reading DEFAULT PARTITION BY HASH (sensor);
CREATE TABLE reading_rest_0 PARTITION OF reading_rest FOR VALUES WITH (MODULUS 1, REMAINDER 0);
CREATE TABLE product (sku text PRIMARY KEY) LOCALITY GLOBAL;
CREATE TABLE ledger (day date PRIMARY KEY) LOCALITY REGIONAL BY TABLE IN "eu";
CREATE TABLE customer (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), mail text UNIQUE, name text) LOCALITY REGIONAL BY ROW;
CREATE INDEX customer_name ON customer (name);
CREATE TABLE stock (k int PRIMARY KEY, home crdb_internal_region NOT NULL DEFAULT 'eu') LOCALITY REGIONAL BY ROW AS home;
