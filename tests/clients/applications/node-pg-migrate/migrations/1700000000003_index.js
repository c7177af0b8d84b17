const articles = { schema: 'shop', name: 'articles' }

exports.up = pgm => {
  pgm.noTransaction()
  pgm.createIndex(articles, 'words', { method: 'gin', concurrently: true })
  pgm.createIndex(articles, [{ name: 'body', opclass: 'gin_trgm_ops' }], { method: 'gin' })
  pgm.createIndex(articles, [{ name: 'author', sort: 'DESC' }], { include: 'state', where: "state = 'draft'", unique: true })
}
