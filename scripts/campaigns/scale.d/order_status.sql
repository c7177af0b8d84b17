\set d random(1, 10)
\set c random(1, 30)
\set last_name :c % 10
BEGIN;
\if random(1, 10) <= 6
SELECT c FROM customer WHERE w = :home AND d = :d AND last_name = :last_name ORDER BY first_name;
\endif
SELECT balance, first_name, last_name FROM customer WHERE w = :home AND d = :d AND c = :c;
SELECT o, entered, carrier FROM orders WHERE w = :home AND d = :d AND c = :c ORDER BY o DESC LIMIT 1 \gset
SELECT supplier, i, quantity, amount, delivered FROM order_line WHERE w = :home AND d = :d AND o = :o;
COMMIT;
