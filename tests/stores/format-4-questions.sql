SELECT count(*), md5(string_agg(k::text, '' ORDER BY id)) FROM kinds k;
SELECT id FROM secret WHERE name = 'name 7';
INSERT INTO secret VALUES ('other', 'name 7');
