\set d random(1, 10)
BEGIN;
SELECT next_order FROM district WHERE w = :home AND d = :d \gset
\set oldest :next_order - 20
SELECT count(DISTINCT stock.i) FROM order_line JOIN stock ON stock.w = :home AND stock.i = order_line.i
WHERE order_line.w = :home AND d = :d AND o >= :oldest AND o < :next_order AND stock.quantity < 15;
COMMIT;
