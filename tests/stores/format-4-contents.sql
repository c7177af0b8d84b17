CREATE TABLE secret (id text PRIMARY KEY, name text UNIQUE);
INSERT INTO secret SELECT 'id ' || g, 'name ' || g FROM generate_series(1, 100) g;
