const { step, same, finish, packages } = require('../../steps')
const { Kysely, PostgresDialect, sql } = packages('kysely')
const { Migrator, NO_MIGRATIONS } = packages('kysely/migration')
const { jsonArrayFrom, jsonObjectFrom } = packages('kysely/helpers/postgres')
const { Pool } = packages('pg')

const db = new Kysely({ dialect: new PostgresDialect({ pool: new Pool() }) })
const migrations = {
  1: {
    up: db => db.schema.createTable('stock')
      .addColumn('id', 'integer', column => column.primaryKey().generatedAlwaysAsIdentity())
      .addColumn('item', 'text', column => column.unique().nullsNotDistinct())
      .addColumn('amount', 'smallint')
      .execute(),
    down: db => db.schema.dropTable('stock').execute()
  },
  2: {
    up: db => db.schema.alterTable('stock')
      .alterColumn('amount', column => column.setDataType('integer'))
      .addColumn('customer_id', 'integer', column => column.references('customers.id').onDelete('set null'))
      .execute(),
    down: db => db.schema.alterTable('stock').dropColumn('customer_id').execute()
  }
}
const migrator = () => new Migrator({ db, provider: { getMigrations: async () => migrations } })

function applied ({ error, results }) {
  if (error) throw error
  return results.map(result => result.migrationName)
}

async function main () {
  await step('migrate from two instances at once', async () => {
    same(applied(await migrator().migrateUp()), ['1'])
    same((await Promise.all([migrator().migrateToLatest(), migrator().migrateToLatest()])).flatMap(applied), ['2'])
  })
  await step('introspect', async () => {
    const tables = await db.introspection.getTables()
    same(tables.filter(table => table.isView).map(table => table.name).includes('revenue'), true)
    same(tables.find(table => table.name === 'stock').columns.map(column => [column.name, column.dataType, column.isAutoIncrementing]),
      [['id', 'int4', true], ['item', 'text', false], ['amount', 'int4', false], ['customer_id', 'int4', false]])
  })
  await step('nest relations as JSON', async () => {
    const row = await db.selectFrom('customers as c').where('c.tags', '@>', [['new']]).select(eb => [
      jsonArrayFrom(eb.selectFrom('orders').select('id').whereRef('customer_id', '=', 'c.id').orderBy('id', 'desc').limit(2)).as('orders'),
      jsonObjectFrom(eb.selectFrom('revenue').select('total').whereRef('name', '=', 'c.name')).as('revenue'),
      eb.ref('profile', '->>').key('age').as('age')
    ]).executeTakeFirst()
    same(row, { orders: [{ id: 30 }, { id: 27 }], revenue: { total: 165 }, age: '31' })
  })
  await step('upsert, merge and move rows', async () => {
    for (const amount of [1, 2]) {
      await db.insertInto('stock').values([{ item: 'Ann', amount }, { item: null, amount }])
        .onConflict(conflict => conflict.column('item').doUpdateSet(eb => ({ amount: eb('stock.amount', '+', eb.ref('excluded.amount')) })))
        .execute()
    }
    const merged = await db.mergeInto('stock').using('customers', 'customers.name', 'stock.item')
      .whenMatched().thenUpdateSet(eb => ({ customer_id: eb.ref('customers.id') }))
      .whenNotMatched().thenInsertValues(eb => ({ item: eb.ref('customers.name'), amount: 0 }))
      .executeTakeFirst()
    same(Number(merged.numChangedRows), 3)
    const moved = await db.with('gone', query => query.deleteFrom('stock').where('amount', '>', 0).returning('amount'))
      .selectFrom('gone').select(eb => eb.fn.agg('array_agg', ['amount']).as('amounts')).executeTakeFirst()
    same(moved, { amounts: [3, 3] })
  })
  await step('use windows and savepoints', async () => {
    const transaction = await db.startTransaction().setIsolationLevel('repeatable read').execute()
    const saved = await transaction.savepoint('before').execute()
    await saved.deleteFrom('orders').execute()
    await saved.rollbackToSavepoint('before').execute()
    const rows = await transaction.selectFrom('orders').distinctOn('customer_id').orderBy('customer_id').select(eb =>
      eb.fn.sum('total').filterWhere('state', '=', sql.lit('paid')).over(over => over.partitionBy('customer_id')).as('paid')).execute()
    await transaction.commit().execute()
    same(rows.map(row => row.paid), ['75.00', '65.00', '85.00'])
  })
  await step('migrate down', async () => same(applied(await migrator().migrateTo(NO_MIGRATIONS)), ['2', '1']))
  finish()
}

main()
