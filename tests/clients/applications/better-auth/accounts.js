const assert = require('node:assert')
const { step, same, finish, packages } = require('../../steps')
const { betterAuth } = packages('better-auth')
const { getMigrations } = packages('better-auth/db/migration')
const { admin, organization, username, twoFactor, jwt } = packages('better-auth/plugins')
const { Pool } = packages('pg')

const basic = {
  database: new Pool(),
  baseURL: 'http://127.0.0.1',
  secret: 'only-for-tests-only-for-tests-0123456789',
  telemetry: { enabled: false },
  emailAndPassword: { enabled: true }
}
const full = { ...basic, plugins: [admin(), organization({ teams: { enabled: true } }), username(), twoFactor(), jwt()] }

async function main () {
  await step('migrate, and migrate again for plugins', async () => {
    for (const options of [basic, full]) await (await getMigrations(options)).runMigrations()
    const { toBeCreated, toBeAdded } = await getMigrations(full)
    same([toBeCreated, toBeAdded], [[], []])
  })
  const { api } = betterAuth(full)
  const signIn = async name => {
    const { headers } = await api.signInUsername({ body: { username: name, password: 'secret-123' }, returnHeaders: true })
    return new Headers({ cookie: headers.get('set-cookie') })
  }
  const signUp = name => api.signUpEmail({ body: { name, username: name, email: `${name}@shop.test`, password: 'secret-123' } })
  let ann, bob
  await step('sign up and in', async () => {
    await Promise.all(['ann', 'bob', 'cyd'].map(signUp))
    await assert.rejects(signUp('ann'), /already/)
    ;[ann, bob] = await Promise.all(['ann', 'bob'].map(signIn))
    same((await api.getSession({ headers: ann })).user.email, 'ann@shop.test')
    await api.revokeOtherSessions({ headers: ann })
    same((await api.listSessions({ headers: ann })).length, 1)
    same((await api.getToken({ headers: ann })).token.split('.').length, 3)
  })
  await step('invite a member', async () => {
    const { id } = await api.createOrganization({ headers: ann, body: { name: 'Shop', slug: 'shop', metadata: { plan: 'free' } } })
    const invitation = await api.createInvitation({ headers: ann, body: { email: 'bob@shop.test', role: 'member', organizationId: id } })
    await basic.database.query('UPDATE "user" SET "emailVerified" = true')
    await api.acceptInvitation({ headers: bob, body: { invitationId: invitation.id } })
    const shop = await api.getFullOrganization({ headers: bob, query: { organizationId: id } })
    same(shop.members.map(member => [member.user.name, member.role]).sort(), [['ann', 'owner'], ['bob', 'member']])
  })
  await step('search, ban and remove users', async () => {
    await basic.database.query("UPDATE \"user\" SET role = 'admin' WHERE name = 'ann'")
    const { users, total } = await api.listUsers({ headers: ann, query: { searchValue: 'bo', searchField: 'name', sortBy: 'name' } })
    same(total, 1)
    await api.banUser({ headers: ann, body: { userId: users[0].id } })
    same(await api.getSession({ headers: bob }), null)
    await api.removeUser({ headers: ann, body: { userId: users[0].id } })
    same((await api.listUsers({ headers: ann, query: {} })).total, 2)
  })
  finish()
}

main()
