-- The open transactions have left nothing, not even a lock.
SELECT count(*), sum(balance), min(owner), max(owner) FROM account;
SELECT count(*), sum(amount) FROM total;
SELECT amount FROM payment WHERE account = 7 ORDER BY amount;
SELECT count(*) FROM uncommitted;
INSERT INTO uncommitted VALUES (1, 'first'), (5000, 'later') RETURNING id;
UPDATE account SET balance = balance + 1 WHERE id IN (1, 99);
SELECT id, balance FROM account WHERE balance <> 100 ORDER BY id;
INSERT INTO account VALUES (101, 'owner 1', 0);
INSERT INTO payment (account, amount) VALUES (10, 1);
INSERT INTO payment (account, amount) VALUES (1, 1) RETURNING id > 300;
-- Every commit is on both sides or on neither.
SELECT id FROM pair GROUP BY id HAVING count(*) <> 2;
