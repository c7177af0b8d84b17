-- What the three-node samples hold. All releases accept these statements.
CREATE TABLE account (id int PRIMARY KEY, owner text NOT NULL UNIQUE, balance int CHECK (balance >= 0));
CREATE TABLE payment (id serial PRIMARY KEY, account int REFERENCES account ON DELETE CASCADE, amount int);
CREATE INDEX payment_account ON payment (account);
CREATE VIEW total AS SELECT account, sum(amount) AS amount FROM payment GROUP BY account;
INSERT INTO account SELECT n, 'owner ' || n, 100 FROM generate_series(1, 100) n;
INSERT INTO payment (account, amount) SELECT n % 100 + 1, n FROM generate_series(1, 300) n;
DELETE FROM account WHERE id % 10 = 0;
-- Only transactions that never commit write this table.
CREATE TABLE uncommitted (id int PRIMARY KEY, filler text);
-- Each transaction writes one id to both sides, which are separate ranges.
CREATE TABLE pair (side int, id int, PRIMARY KEY (side, id));
ALTER TABLE pair SPLIT AT VALUES (2, 0);
ALTER TABLE account SPLIT AT VALUES (50);
