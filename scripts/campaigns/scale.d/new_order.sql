\set d random(1, 10)
\set c random(1, 30)
-- for each {N}
\set item{N} {N} * 100 - random(0, 99)
\set supplier{N} CASE WHEN random(1, 100) > 1 THEN :home ELSE (:home + random(0, greatest(0, :warehouses - 2))) % :warehouses + 1 END
-- end
BEGIN;
SELECT tax, discount, last_name FROM warehouse JOIN customer USING (w) WHERE w = :home AND d = :d AND c = :c;
SELECT i, price, name, data FROM item WHERE i IN (:item1, :item2, :item3, :item4, :item5, :item6, :item7, :item8, :item9, :item10);
UPDATE district SET next_order = next_order + 1 WHERE w = :home AND d = :d RETURNING next_order - 1 AS o \gset
\startpipeline
INSERT INTO orders VALUES (:home, :d, :o, :c, now(), NULL, 10);
INSERT INTO new_order VALUES (:home, :d, :o);
-- for each {N}
UPDATE stock SET quantity = quantity - 5 + CASE WHEN quantity < 15 THEN 91 ELSE 0 END, ytd = ytd + 5, orders = orders + 1
WHERE w = :supplier{N} AND i = :item{N} RETURNING quantity, data, substr(info, 1, 24);
-- end
\endpipeline
\startpipeline
-- for each {N}
INSERT INTO order_line VALUES (:home, :d, :o, {N}, :item{N}, :supplier{N}, NULL, 5, 50, 'xxxxxxxxxxxxxxxxxxxxxxxx');
-- end
\endpipeline
COMMIT;
