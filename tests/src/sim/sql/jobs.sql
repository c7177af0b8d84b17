ALTER SYSTEM SET autovacuum_naptime = 1
ALTER SYSTEM SET autovacuum_analyze_threshold = 1000000
CREATE TABLE analyzed (id int PRIMARY KEY) WITH (autovacuum_analyze_threshold = 10)

CREATE TABLE effects (what text)
CREATE FUNCTION log_delete() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO effects VALUES (OLD.id); RETURN NULL; END'
CREATE TABLE expiring (id int PRIMARY KEY, until timestamptz) WITH (ttl_expiration_expression = 'until', ttl_job_cron = '* * * * *')
ALTER TABLE expiring SET (ttl_delete_batch_size = 2, ttl_delete_rate_limit = 6)
ALTER TABLE expiring DROP CONSTRAINT expiring_pkey
CREATE TRIGGER log_delete AFTER DELETE ON expiring FOR EACH ROW EXECUTE FUNCTION log_delete()
INSERT INTO expiring SELECT g, CASE WHEN g <= 12 THEN now() END FROM generate_series(1, 15) g

CREATE TABLE indexed AS SELECT g AS id, g AS k FROM generate_series(1, 100) g
CREATE FUNCTION log_index() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO effects VALUES (TG_TAG); END'
CREATE EVENT TRIGGER log_index ON ddl_command_end WHEN TAG IN ('CREATE INDEX') EXECUTE FUNCTION log_index()

CREATE TABLE dropped AS SELECT generate_series(1, 20) AS id

CREATE SCHEMA published; CREATE TABLE published.ticks (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), n int)
CREATE SCHEMA subscribed; CREATE TABLE subscribed.ticks (id uuid, n int)
CREATE PUBLICATION ticks FOR TABLES IN SCHEMA published
CREATE SUBSCRIPTION ticks CONNECTION 'loopback' PUBLICATION ticks

CREATE EXTENSION pg_cron
CREATE FUNCTION last_tick() RETURNS int STABLE RETURN (SELECT coalesce(max(n), 0) FROM published.ticks)
CREATE TABLE marks AS SELECT 0 AS tick
