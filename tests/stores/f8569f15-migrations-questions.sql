SELECT c FROM word;
SELECT tableoid::regclass, c FROM split;
SELECT k FROM single;
SELECT id, k FROM twins ORDER BY id;
SELECT count(*) FROM swedish;
