const assert = require('node:assert')
const { Readable } = require('node:stream')
const { text } = require('node:stream/consumers')
const { pipeline } = require('node:stream/promises')
const { step, same, finish, packages } = require('../../steps')
const postgres = packages('postgres').default

const notices = []
const sql = postgres(process.env.DATABASE_URL, { max: 3, target_session_attrs: 'primary', onnotice: notice => notices.push(notice.message) })

async function main () {
  await step('send and receive types', async () => {
    const [row] = await sql`SELECT ${1}::int AS number, ${true}::bool AS flag, ${new Date(0)} AS date, ${sql.json({ a: [1] })} AS json,
      ${[[1, 2], [3, 4]]}::int[] AS matrix, ${['paid']}::order_state[] AS states, ${Buffer.from('tea')} AS bytes, ${null} AS nothing`
    same({ ...row, bytes: String(row.bytes) },
      { number: 1, flag: true, date: '1970-01-01T00:00:00.000Z', json: { a: [1] }, matrix: [[1, 2], [3, 4]], states: ['paid'], bytes: 'tea', nothing: null })
  })
  await step('build statements from objects', async () => {
    const added = await sql`INSERT INTO customers ${sql([{ name: 'Dan', tags: ['a'] }, { name: 'Eve', tags: [] }])} RETURNING id`
    await sql`UPDATE customers SET name = v.name FROM (VALUES ${sql([[4, 'Daniel'], [5, 'Eva']])}) v (id, name) WHERE customers.id = v.id::int`
    same(await sql`SELECT name FROM customers WHERE id IN ${sql(added.map(row => row.id))} ORDER BY id`.values(), [['Daniel'], ['Eva']])
    const { types, columns } = await sql`SELECT name FROM customers WHERE id = ${1}`.describe()
    same([types, columns[0].type, columns[0].number], [[23], 1043, 2])
  })
  await step('pipeline queries, of which one fails', async () => {
    const results = await Promise.allSettled(Array.from({ length: 200 }, (_, n) => sql`SELECT 100 / ${n - 50}::int AS result`))
    same(results.flatMap((result, n) => result.reason ? [[n, result.reason.code]] : []), [[50, '22012']])
  })
  await step('prepare again after a schema change', async () => {
    const read = () => Promise.all([1, 2, 3].map(id => sql`SELECT * FROM customers WHERE id = ${id}`))
    await read()
    await sql`ALTER TABLE customers ADD level int DEFAULT 1`
    same((await read()).map(([row]) => row.level), [1, 1, 1])
  })
  await step('use transactions and savepoints', async () => {
    await sql.begin(async sql => {
      await sql`UPDATE orders SET state = 'sent' WHERE id = 1`
      await assert.rejects(sql.savepoint(sql => sql`UPDATE orders SET total = -1`), { constraint_name: 'orders_total_check' })
    })
    const [, [{ count }]] = await sql.begin(sql => [sql`DELETE FROM orders WHERE state = 'sent'`, sql`SELECT count(*) FROM orders`])
    same(count, '29')
  })
  await step('read by cursor, and copy', async () => {
    const sizes = []
    for await (const rows of sql`SELECT * FROM orders`.cursor(12)) sizes.push(rows.length)
    same(sizes, [12, 12, 5])
    await pipeline(Readable.from(['Fay\n', 'Gus\n']), await sql`COPY customers (name) FROM STDIN`.writable())
    same(await text(await sql`COPY (SELECT name FROM customers WHERE id > 5 ORDER BY id) TO STDOUT`.readable()), 'Fay\nGus\n')
  })
  await step('listen, cancel and receive notices', async () => {
    const { promise, resolve } = Promise.withResolvers()
    await sql.listen('new.orders', resolve)
    await sql.notify('new.orders', '31')
    same(await promise, '31')
    const sleep = sql`SELECT pg_sleep(20)`.execute()
    setTimeout(() => sleep.cancel(), 1000)
    await assert.rejects(sleep, { code: '57014' })
    same((await sql`DROP TABLE IF EXISTS missing; SELECT 1 AS one`.simple()).at(-1), [{ one: 1 }])
    same(notices, ['table "missing" does not exist, skipping'])
  })
  finish()
}

main()
