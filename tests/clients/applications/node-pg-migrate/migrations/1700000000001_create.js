const shop = name => ({ schema: 'shop', name })

exports.up = pgm => {
  pgm.createSchema('shop')
  pgm.createExtension('pgcrypto', { ifNotExists: true })
  pgm.createExtension('pg_trgm')
  pgm.createType(shop('state'), ['draft', 'public'])
  pgm.createType(shop('address'), { street: 'text', zip: 'int' })
  pgm.createDomain(shop('mail'), 'text', { check: "VALUE ~ '@'" })
  pgm.createSequence(shop('tickets'), { type: 'int', increment: 10, start: 100, cache: 5, cycle: true })
  pgm.createTable(shop('users'), {
    id: 'id',
    token: { type: 'uuid', default: pgm.func('gen_random_uuid()'), unique: true },
    name: { type: 'varchar(40)', notNull: true, collation: '"C"', comment: 'Shown to others' },
    mail: 'shop.mail',
    address: 'shop.address'
  }, { comment: 'Authors' })
  pgm.createTable(shop('posts'), {
    id: { type: 'bigint', primaryKey: true, sequenceGenerated: { precedence: 'ALWAYS', increment: 2 } },
    author: { type: 'int', references: shop('users'), onDelete: 'CASCADE', deferrable: true, deferred: true },
    state: { type: 'shop.state', default: 'draft' },
    body: 'text'
  })
  pgm.createTable(shop('visits'), { day: 'date' }, { partition: { strategy: 'RANGE', columns: 'day' } })
  pgm.createTable(shop('imports'), { line: 'text' }, { unlogged: true })
  pgm.createTable(shop('archive'), {}, { like: { table: shop('posts'), options: { including: ['DEFAULTS', 'INDEXES'] } } })
  pgm.createTrigger(shop('users'), 'trim_name', { when: 'BEFORE', operation: ['INSERT', 'UPDATE'], level: 'ROW', language: 'plpgsql' },
    'BEGIN NEW.name := trim(NEW.name); RETURN NEW; END')
}
