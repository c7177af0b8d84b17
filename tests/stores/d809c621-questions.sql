-- What must come out of the stores of d809c621: d809c621-questions.out.
SELECT md5(string_agg(k::text, '|' ORDER BY id)) FROM kinds k;
SELECT count(*), max(later), nextval('counter') >= 110 FROM keyless;
-- Definitions.
SELECT proname, prokind, provolatile, prosecdef, proconfig, proacl, pg_get_function_arguments(oid) FROM pg_proc
WHERE proname IN ('doubled', 'digit_sum', 'first_of', 'children_of', 'count_kinds', 'doubled_product', 'note') ORDER BY 1, pronargs;
SELECT pg_get_functiondef('children_of'::regproc), obj_description('count_kinds'::regproc);
SELECT tgenabled, pg_get_triggerdef(oid) FROM pg_trigger WHERE NOT tgisinternal ORDER BY tgname;
SELECT evtname, evtevent, evttags, evtfoid::regproc FROM pg_event_trigger;
SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY indexname;
SELECT conname, pg_get_constraintdef(oid) FROM pg_constraint WHERE connamespace = 'public'::regnamespace AND contype <> 'n' ORDER BY 1, 2;
SELECT viewname, definition FROM pg_views WHERE schemaname = 'public' ORDER BY 1;
SELECT attname, attgenerated, attoptions FROM pg_attribute WHERE attrelid = 'boxes'::regclass AND attnum > 0 ORDER BY attnum;
SELECT extname FROM pg_extension ORDER BY 1;
SELECT datname, pg_encoding_to_char(encoding), datlocprovider, datctype, datistemplate FROM pg_database ORDER BY 1;
-- Routines, operators and casts.
SELECT doubled(4), doubled('a'), doubled(glue => '+', t => 'b'), digit_sum(1234), first_of('x'::text, 'y');
SELECT * FROM children_of(1);
SELECT doubled_product(amount) FROM stock WHERE id <= 4;
SELECT id FROM stock WHERE digit_sum(amount) = 3 ORDER BY id;
SELECT * FROM near_ten ORDER BY id;
SELECT 1 ~=~ 2, 1 ~=~ 3, 'sad'::mood::int;
-- Values and keys.
SELECT * FROM samples ORDER BY id;
SELECT id FROM samples WHERE key = '(a,1)'::padded;
SELECT id FROM samples WHERE mail = 'ä@EXAMPLE.com';
SELECT id FROM samples WHERE path <@ 'top.science' AND path ~ pattern;
SELECT id FROM samples WHERE span < '1 day';
SELECT id FROM samples WHERE to_tsvector('catalogue', body) @@ to_tsquery('catalogue', 'Katze');
SELECT jsonb_path_query(doc, finder), '{1}'::int[] @@ wanted, cube_dim(box) FROM samples WHERE doc @> '{"n": 2}';
SELECT word FROM words WHERE word > 'a' ORDER BY word;
SELECT word FROM words WHERE login = 'BOB';
SELECT word FROM words WHERE lower(plain) = 'É';
SELECT tableoid::regclass, name FROM names ORDER BY name;
SELECT * FROM boxes ORDER BY side;
SELECT * FROM orders ORDER BY id;
SELECT * FROM orders_high ORDER BY id;
SELECT * FROM titles;
SELECT count(DISTINCT xmin::text) FROM versioned;
-- Constraints and dependencies still hold.
INSERT INTO stock (id, amount) VALUES (40, 500);
INSERT INTO samples (id, key, luck) VALUES (3, '("a  ",1)', 7);
INSERT INTO samples (id, luck) VALUES (3, 8);
INSERT INTO words VALUES ('ä');
INSERT INTO rooms VALUES (1, '[2024-02-20,2024-04-01)');
INSERT INTO stays VALUES (1, '[2024-02-20,2024-04-01)');
DELETE FROM rooms WHERE valid @> date '2024-02-05';
INSERT INTO boxes (item) VALUES (1);
INSERT INTO orders VALUES (2, 999);
DELETE FROM orders WHERE id = 101;
DROP FUNCTION digit_sum;
DROP OPERATOR ~=~ (int, int);
-- Triggers still fire, and what is there can be changed.
INSERT INTO stock (id, name, amount) VALUES (41, 'nails', 200), (42, 'saw', 1) RETURNING *;
UPDATE stock SET name = 'other' WHERE id = 1;
DELETE FROM stock WHERE id = 30 RETURNING id;
DELETE FROM scarce WHERE id = 2 RETURNING label;
SELECT id FROM scarce ORDER BY id;
DROP VIEW titles;
CALL note('asked');
SELECT entry FROM journal ORDER BY id;
INSERT INTO names VALUES ('Öl') RETURNING tableoid::regclass;
INSERT INTO boxes (side, item) VALUES (4, 998) RETURNING volume;
UPDATE versioned SET n = 4 WHERE xmin = (SELECT xmin FROM versioned WHERE id = 2) RETURNING id;
CREATE OR REPLACE FUNCTION doubled(t text, glue text DEFAULT '-') RETURNS text LANGUAGE sql IMMUTABLE AS 'SELECT t || glue || glue || t';
SELECT label FROM scarce WHERE id = 1;
NOTIFY news, 'after the restart';
-- Privileges still bind.
SELECT member, pg_has_role(member, 'staff', 'USAGE'), pg_has_role(member, 'staff', 'SET') FROM unnest('{clerk,reader}'::name[]) member;
SET ROLE clerk;
SELECT count_kinds();
SET ROLE reader;
SELECT count_kinds();
RESET ROLE;
\connect nordic
INSERT INTO towns VALUES ('Älmhult');
SELECT name FROM towns ORDER BY name;
