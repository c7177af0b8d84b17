const { step, same, finish, packages } = require('../../steps')
const { createStrapi } = packages('@strapi/strapi')

async function write (strapi) {
  const articles = strapi.documents('api::article.article')
  const authors = []
  await step('register an administrator', async () => {
    const response = await fetch(`http://127.0.0.1:${process.env.PORT_A}/admin/register-admin`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ email: 'ann@shop.test', firstname: 'Ann', password: 'Secret-123' })
    })
    same(response.status, 200)
  })
  await step('create and publish documents', async () => {
    for (const name of ['Ann', 'Bob']) {
      authors.push((await strapi.documents('api::author.author').create({ data: { name }, status: 'published' })).documentId)
    }
    await Promise.all([1, 2, 3].map(async views => {
      const data = { title: `Tea ${views}`, views, details: { views }, links: [{ url: '/a' }, { url: '/b' }], authors: authors.slice(0, views) }
      const { documentId } = await articles.create({ data })
      if (views > 1) await articles.publish({ documentId })
    }))
    same([await articles.count(), await articles.count({ status: 'published' })], [3, 2])
  })
  await step('reorder a relation and delete a document', async () => {
    const [first, , last] = await articles.findMany({ sort: 'views' })
    const data = { authors: { connect: [{ documentId: authors[1], position: { start: true } }] } }
    same((await articles.update({ documentId: last.documentId, data, populate: 'authors' })).authors.map(author => author.name), ['Bob', 'Ann'])
    await articles.delete({ documentId: first.documentId })
  })
}

async function read (strapi) {
  await step('filter and populate', async () => {
    const found = await strapi.documents('api::article.article').findMany({
      status: 'published', filters: { authors: { name: { $containsi: 'BO' } } }, populate: ['links', 'authors'], sort: 'views:desc'
    })
    same(found.map(article => [article.views, article.summary, article.links.length, article.authors.length]), [['3', null, 2, 2], ['2', null, 2, 2]])
  })
}

async function main () {
  const strapi = await createStrapi().load()
  await strapi.listen()
  await { write, read }[process.argv[2]](strapi)
  await strapi.destroy()
  finish()
}

main()
