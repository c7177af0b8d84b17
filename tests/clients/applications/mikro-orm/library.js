const { step, same, finish, packages } = require('../../steps')
const { MikroORM, EntitySchema, LockMode, raw } = packages('@mikro-orm/postgresql')
const { Migrator } = packages('@mikro-orm/migrations')
const { EntityGenerator } = packages('@mikro-orm/entity-generator')

function entities (extraProperties) {
  const id = { type: 'integer', primary: true }
  const Tag = new EntitySchema({ name: 'Tag', properties: { id, name: { type: 'string', unique: true } } })
  const Author = new EntitySchema({
    name: 'Author',
    properties: {
      id,
      name: { type: 'string', index: true, comment: 'Pen name' },
      profile: { type: 'json', nullable: true },
      languages: { type: 'string[]' },
      books: { kind: '1:m', entity: () => Book, mappedBy: 'author', orphanRemoval: true }
    }
  })
  const Book = new EntitySchema({
    name: 'Book',
    checks: [{ name: 'book_price_check', expression: 'price >= 0' }],
    properties: {
      id,
      title: { type: 'string' },
      price: { type: 'integer' },
      format: { enum: true, items: ['paper', 'audio'], default: 'paper' },
      state: { enum: true, items: ['draft', 'sold'], nativeEnumName: 'book_state', default: 'draft' },
      createdAt: { type: 'datetime', defaultRaw: 'now()' },
      version: { type: 'integer', version: true },
      author: { kind: 'm:1', entity: () => Author, deleteRule: 'cascade' },
      tags: { kind: 'm:n', entity: () => Tag },
      ...extraProperties
    }
  })
  return { Tag, Author, Book }
}

const open = model => MikroORM.init({
  clientUrl: process.env.DATABASE_URL,
  entities: Object.values(model),
  extensions: [Migrator, EntityGenerator],
  migrations: { path: 'migrations', emit: 'cjs', snapshot: false }
})

async function main () {
  const model = entities()
  const { Tag, Author, Book } = model
  const orm = await open(model)
  await step('create the schema by a migration', async () => {
    await orm.migrator.create()
    same((await orm.migrator.up()).length, 1)
    same(await orm.schema.getUpdateSchemaSQL({ wrap: false }), '')
  })
  await step('persist and load a graph', async () => {
    const em = orm.em.fork()
    const tags = ['sea', 'war'].map(name => em.create(Tag, { name }))
    for (const [index, name] of ['Ann', 'Bob', 'Cyd'].entries()) {
      const books = [1, 2].map(n => ({ title: `${name} sails ${n}`, price: index * 10 + n, tags: tags.slice(0, n) }))
      em.create(Author, { name, profile: { age: 30 + index }, languages: ['en', name], books })
    }
    await em.flush()
    em.clear()
    const options = { populate: ['books.tags'], strategy: 'joined', orderBy: { name: 'desc' }, limit: 1 }
    const [authors, count] = await em.findAndCount(Author, { profile: { age: { $gt: 30 } }, books: { tags: { name: 'war' } } }, options)
    same([authors[0].name, authors[0].books.length, count], ['Cyd', 2, 2])
    same(await em.count(Author, { languages: { $contains: ['Bob'] } }), 1)
    same(await em.count(Book, { title: { $fulltext: 'ann sails' } }), 2)
  })
  await step('update in batches, upsert and lock', async () => {
    const em = orm.em.fork()
    for (const book of await em.findAll(Book)) book.price += book.id
    await em.flush()
    same((await em.upsertMany(Tag, [{ name: 'sea' }, { name: 'air' }])).map(tag => tag.id > 2), [false, true])
    await Promise.all([1, 2, 3, 4].map(() => orm.em.fork().transactional(async inner => {
      const book = await inner.findOne(Book, { title: 'Ann sails 1' }, { lockMode: LockMode.PESSIMISTIC_WRITE })
      book.price++
    })))
    same(await em.createQueryBuilder(Book).select(raw('sum(price)::int as total')).execute('get'), { total: 94 })
  })
  await step('generate entities', async () => {
    const source = (await orm.entityGenerator.generate()).join('\n')
    same(['Pen name', 'book_state', 'audio', 'cascade'].filter(text => !source.includes(text)), [])
  })
  await step('update and drop the schema', async () => {
    const next = await open(entities({ price: { type: 'decimal', precision: 8, scale: 2 }, isbn: { type: 'uuid', nullable: true, unique: true } }))
    await next.schema.update()
    same(await next.schema.getUpdateSchemaSQL({ wrap: false }), '')
    await next.schema.clear()
    await next.schema.drop()
  })
  finish()
}

main()
