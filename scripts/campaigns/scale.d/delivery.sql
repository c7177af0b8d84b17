BEGIN;
-- for each {N}
\set d {N}
\set o -1
SELECT o FROM new_order WHERE w = :home AND d = :d ORDER BY o LIMIT 1 FOR UPDATE \aset
\if :o <> -1
DELETE FROM new_order WHERE w = :home AND d = :d AND o = :o;
UPDATE orders SET carrier = 1 WHERE w = :home AND d = :d AND o = :o RETURNING c \gset
UPDATE order_line SET delivered = now() WHERE w = :home AND d = :d AND o = :o RETURNING amount;
UPDATE customer SET balance = balance + 10, deliveries = deliveries + 1 WHERE w = :home AND d = :d AND c = :c;
\endif
-- end
COMMIT;
