-- A database with the encoding SQL_ASCII reports it, and keeps UTF-8 as it is sent.
-- database: TEMPLATE template0 ENCODING 'SQL_ASCII' LC_COLLATE 'C' LC_CTYPE 'C'
SELECT getdatabaseencoding(), current_setting('server_encoding');
SELECT pg_encoding_to_char(encoding) FROM pg_database WHERE datname = current_database();
CREATE TABLE file (name text PRIMARY KEY);
INSERT INTO file VALUES ('café'), ('Zoo');
SELECT name, octet_length(name) FROM file WHERE name <> getdatabaseencoding() ORDER BY name;
SELECT count(*) FROM file WHERE name || getdatabaseencoding() = 'ZooSQL_ASCII';
