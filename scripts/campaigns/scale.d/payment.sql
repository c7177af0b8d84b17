\set d random(1, 10)
\set c random(1, 30)
\set last_name :c % 10
\set customer_w CASE WHEN random(1, 100) > 15 THEN :home ELSE (:home + random(0, greatest(0, :warehouses - 2))) % :warehouses + 1 END
BEGIN;
UPDATE warehouse SET ytd = ytd + 10 WHERE w = :home RETURNING name, address;
UPDATE district SET ytd = ytd + 10 WHERE w = :home AND d = :d RETURNING name, address;
\if random(1, 10) <= 6
SELECT c FROM customer WHERE w = :customer_w AND d = :d AND last_name = :last_name ORDER BY first_name;
\endif
UPDATE customer SET balance = balance - 10, payments = payments + 1 WHERE w = :customer_w AND d = :d AND c = :c RETURNING first_name, address, balance;
INSERT INTO history VALUES (:home, :d, :customer_w, :c, now(), 10, 'main    main');
COMMIT;
