ALTER TABLE shop.article ADD g int, ADD amount int;
ALTER TABLE shop.stock ADD stock int DEFAULT 1;
ALTER TYPE shop.place RENAME ATTRIBUTE city TO town;
ALTER TYPE shop.mood RENAME VALUE 'glad' TO 'happy';
ALTER SEQUENCE steps RENAME TO old_steps;
CREATE SEQUENCE steps START 500;
ALTER TABLE shop.article RENAME label TO title;
ALTER TABLE shop.article RENAME TO product;
ALTER DATABASE defaultdb SET IntervalStyle = sql_standard;
