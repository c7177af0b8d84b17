SELECT id, price FROM orders WHERE price < 10
SELECT c.name, count(o.id) AS bought, sum(o.price) FROM customers c LEFT JOIN orders o ON o.customer = c.id GROUP BY c.name HAVING count(*) > 1 ORDER BY 2 DESC, c.name LIMIT 5
SELECT * FROM customers
SELECT o.*, c.email FROM orders o JOIN customers c ON c.id = o.customer AND c.born IS NOT NULL CROSS JOIN lines l
SELECT DISTINCT lower(email) AS mail, upper(name) FROM customers WHERE name LIKE 'a%' OR id IN (1, 2)
SELECT status, quantity * 2 AS twice, 'x' AS kind, price + quantity AS odd FROM orders, lines WHERE orders.number = lines.number
SELECT id FROM customers UNION ALL SELECT customer FROM orders UNION ALL SELECT number FROM lines
SELECT EXTRACT(year FROM born) AS year, count(DISTINCT name) AS names FROM customers GROUP BY EXTRACT(year FROM born) ORDER BY year
SELECT CASE WHEN price > 5 THEN 'dear' ELSE 'cheap' END AS class, price::int AS whole, coalesce(note, name) AS text, "Odd name" FROM orders JOIN customers USING (id)
SELECT date_trunc('month', placed) AS month, max(price) AS most FROM orders GROUP BY 1 ORDER BY 1 NULLS FIRST OFFSET 2
