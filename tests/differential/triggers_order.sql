-- x.* in the VALUES of an INSERT stands for its fields.
CREATE TABLE note (a text, b text);
CREATE TABLE history (op text, a text, b text);
CREATE FUNCTION keep_history() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  INSERT INTO history VALUES (TG_OP, NEW.*), ('again', (NEW).*);
  INSERT INTO history (a, b) VALUES (NEW.*);
  INSERT INTO history VALUES (NEW.*, DEFAULT);
  EXECUTE 'INSERT INTO history VALUES (''dynamic'', $1.*)' USING NEW;
  RETURN NULL;
END $$;
CREATE TRIGGER keep_history AFTER INSERT ON note FOR EACH ROW EXECUTE FUNCTION keep_history();
INSERT INTO note VALUES ('1', 'a');
SELECT * FROM history ORDER BY 1, 2;
INSERT INTO history VALUES ((ROW('x', 'y')::note).*, 'z', 'too many');
-- Each level of a cascade is followed by its triggers.
CREATE TABLE parent (id int PRIMARY KEY);
CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES parent ON DELETE CASCADE);
CREATE TABLE grandchild (child int REFERENCES child ON DELETE CASCADE, parent int);
CREATE TABLE archive (LIKE grandchild);
INSERT INTO parent VALUES (1), (2), (3);
INSERT INTO child VALUES (1, 1), (2, 2), (3, 3);
INSERT INTO grandchild VALUES (1, 1);
CREATE FUNCTION archive() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO archive SELECT * FROM grandchild WHERE parent = OLD.id; RETURN NULL; END $$;
CREATE TRIGGER archive AFTER DELETE ON parent FOR EACH ROW EXECUTE FUNCTION archive();
DELETE FROM parent WHERE id = 1;
SELECT * FROM archive;
CREATE TABLE strict_grandchild (child int REFERENCES child);
INSERT INTO strict_grandchild VALUES (2), (3);
DELETE FROM parent WHERE id = 2;
CREATE FUNCTION clean() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN DELETE FROM strict_grandchild WHERE child = OLD.id; RETURN NULL; END $$;
CREATE TRIGGER "Clean" AFTER DELETE ON child FOR EACH ROW EXECUTE FUNCTION clean();
DELETE FROM parent WHERE id = 2;
DROP TRIGGER "Clean" ON child;
CREATE TRIGGER clean AFTER DELETE ON parent FOR EACH ROW EXECUTE FUNCTION clean();
DELETE FROM parent WHERE id = 3;
-- The transition tables of a cascade through one table.
CREATE TABLE tree (id int PRIMARY KEY, above int REFERENCES tree ON DELETE CASCADE);
CREATE TABLE seen (n serial, ids int[]);
INSERT INTO tree VALUES (1, NULL), (2, 1), (3, 2), (4, 3);
CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO seen (ids) SELECT array_agg(id ORDER BY id) FROM gone; RETURN NULL; END $$;
CREATE TRIGGER see AFTER DELETE ON tree REFERENCING OLD TABLE AS gone EXECUTE FUNCTION see();
BEGIN;
DELETE FROM tree WHERE id = 1;
SELECT ids FROM seen ORDER BY n;
ROLLBACK;
CREATE TRIGGER see_rows AFTER DELETE ON tree REFERENCING OLD TABLE AS gone FOR EACH ROW EXECUTE FUNCTION see();
DELETE FROM tree WHERE id = 1;
SELECT ids FROM seen ORDER BY n;
-- At a commit, deferred triggers and deferred keys take turns.
CREATE TABLE late (parent int REFERENCES parent DEFERRABLE INITIALLY DEFERRED);
CREATE TABLE wanted (id int);
CREATE FUNCTION make_parent() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO parent VALUES (NEW.id); RETURN NULL; END $$;
CREATE CONSTRAINT TRIGGER make_parent AFTER INSERT ON wanted DEFERRABLE INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION make_parent();
BEGIN;
INSERT INTO wanted VALUES (7);
INSERT INTO late VALUES (7);
COMMIT;
BEGIN;
INSERT INTO late VALUES (8);
INSERT INTO wanted VALUES (8);
COMMIT;
BEGIN;
INSERT INTO wanted VALUES (9);
INSERT INTO late VALUES (10);
COMMIT;
SELECT * FROM late;
-- No BEFORE UPDATE trigger sees a value in a generated column.
CREATE TABLE doubled (a int, twice int GENERATED ALWAYS AS (a * 2) STORED, saw int);
INSERT INTO doubled VALUES (1);
CREATE FUNCTION put() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.twice := 99; RETURN NEW; END $$;
CREATE FUNCTION read() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.saw := NEW.twice; RETURN NEW; END $$;
CREATE TRIGGER a BEFORE UPDATE ON doubled FOR EACH ROW EXECUTE FUNCTION put();
CREATE TRIGGER b BEFORE UPDATE ON doubled FOR EACH ROW EXECUTE FUNCTION read();
UPDATE doubled SET a = 2 RETURNING *;
-- tsvector_update_trigger parses each column by itself.
CREATE TABLE page (title text, body text, words tsvector);
CREATE TRIGGER words BEFORE INSERT ON page FOR EACH ROW EXECUTE FUNCTION tsvector_update_trigger(words, 'pg_catalog.english', title, body);
INSERT INTO page VALUES ('<b', 'c> x'), ('cats of the', 'dogs') RETURNING words;
-- A generic audit trigger converts rows to hstore and back.
CREATE EXTENSION hstore;
CREATE TABLE account (id int, gone int, balance numeric(6,1), opened date, tags text[]);
ALTER TABLE account DROP COLUMN gone;
CREATE TABLE changes (changed text);
CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
  NEW := NEW #= hstore('opened', '2024-02-03');
  INSERT INTO changes VALUES (hstore(NEW.*) - hstore(OLD));
  RETURN NEW;
END $$;
CREATE TRIGGER audit BEFORE UPDATE ON account FOR EACH ROW EXECUTE FUNCTION audit();
INSERT INTO account VALUES (1, 2, NULL, '{a}');
UPDATE account SET balance = 3 RETURNING *;
SELECT * FROM changes;
SELECT hstore(account)::text, hstore(NULL::account)::text, hstore(ROW(1, true, NULL::text))::text, hstore('a=>1')::text FROM account;
SELECT * FROM populate_record(NULL::account, 'balance=>1.26, tags=>"{x,y}", other=>1');
SELECT account #= 'id=>NULL', account #= NULL, (ROW(1, 'a'::text) #= 'f1=>2')::text FROM account;
SELECT populate_record(NULL::account, 'id=>x');
SELECT populate_record(1, 'id=>1');
-- A parameter of type record has the fields of the row that it is given.
CREATE FUNCTION first_of(r record) RETURNS text LANGUAGE plpgsql AS $$ BEGIN RETURN r.a; END $$;
SELECT first_of(note) FROM note;
