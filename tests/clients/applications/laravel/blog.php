<?php

require 'Illuminate/autoload.php';
require 'Doctrine/DBAL/autoload.php';

use Illuminate\Cache\DatabaseStore;
use Illuminate\Database\Capsule\Manager as DB;
use Illuminate\Database\Eloquent\Model;
use Illuminate\Database\Eloquent\SoftDeletes;
use Illuminate\Database\Migrations\DatabaseMigrationRepository;
use Illuminate\Queue\DatabaseQueue;

class User extends Model
{
    protected $guarded = [];
    protected $casts = ['settings' => 'array'];

    public function posts() { return $this->hasMany(Post::class); }
    public function latestPost() { return $this->hasOne(Post::class)->latestOfMany(); }
}

class Post extends Model
{
    use SoftDeletes;

    protected $guarded = [];
}

class CountView
{
    public function fire($job, $post)
    {
        Post::whereKey($post)->increment('views');
        $job->delete();
    }
}

function same($found, $wanted)
{
    if ($found !== $wanted) {
        throw new Exception('found ' . json_encode($found) . ', wanted ' . json_encode($wanted));
    }
}

function migrate($db)
{
    (new DatabaseMigrationRepository($db->getDatabaseManager(), 'migrations'))->createRepository();
    $schema = DB::schema();
    $schema->create('users', function ($table) {
        $table->id();
        $table->string('mail', 40)->unique()->comment('For logging in');
        $table->jsonb('settings')->nullable();
        $table->ipAddress('address')->nullable();
        $table->timestampsTz();
    });
    $schema->create('posts', function ($table) {
        $table->id()->startingValue(101);
        $table->foreignId('user_id')->constrained()->cascadeOnDelete();
        $table->string('title', 20);
        $table->string('slug')->storedAs("lower(replace(title, ' ', '-'))");
        $table->enum('state', ['draft', 'public'])->default('draft');
        $table->smallInteger('views')->default(0);
        $table->timestamps();
        $table->softDeletes();
        $table->fullText('title');
    });
    $schema->create('jobs', function ($table) {
        $table->id();
        $table->string('queue')->index();
        $table->longText('payload');
        $table->unsignedTinyInteger('attempts');
        foreach (['reserved_at', 'available_at', 'created_at'] as $column) $table->unsignedInteger($column)->nullable();
    });
    foreach (['cache' => 'value', 'cache_locks' => 'owner'] as $name => $column) {
        $schema->create($name, function ($table) use ($column) {
            $table->string('key')->primary();
            $table->mediumText($column);
            $table->integer('expiration');
        });
    }
    $schema->table('users', fn ($table) => $table->renameColumn('mail', 'email'));
    $schema->table('posts', fn ($table) => $table->bigInteger('views')->default(0)->change());
    same([$schema->hasColumn('users', 'email'), $schema->getColumnType('posts', 'views')], [true, 'bigint']);
}

function query()
{
    foreach (['ann', 'bob', 'cyd'] as $n => $name) {
        $user = User::create(['email' => "$name@shop.test", 'settings' => ['theme' => ['size' => $n], 'languages' => ['en', $name]]]);
        $user->posts()->createMany([['title' => "$name brews"], ['title' => "$name pours", 'state' => 'public']]);
    }
    same(User::withCount('posts')->with('latestPost')->orderBy('id')->get()->map(fn ($user) => [$user->posts_count, $user->latestPost->slug])[1], [2, 'bob-pours']);
    same(User::whereJsonContains('settings->languages', 'cyd')->whereJsonLength('settings->languages', 2)->value('id'), 3);
    User::where('settings->theme->size', 1)->limit(1)->update(['settings->theme->size' => 9]);
    same(User::find(2)->settings['theme']['size'], 9);
    same(Post::whereFullText('title', 'brewing')->whereYear('created_at', '>', 2020)->paginate(2, page: 1)->total(), 3);
    User::upsert([['email' => 'ann@shop.test', 'address' => '::1'], ['email' => 'dan@shop.test', 'address' => null]], ['email']);
    same(User::doesntHave('posts')->pluck('email')->all(), ['dan@shop.test']);
    Post::find(106)->delete();
    same([Post::count(), Post::withTrashed()->count()], [5, 6]);
    same(DB::table('posts')->join('users', 'users.id', 'user_id')->where('email', 'ilike', 'CYD%')->delete(), 2);

    $cache = new DatabaseStore(DB::connection(), 'cache');
    foreach ([1, 5] as $value) $cache->put('visits', $value, 60);
    same($cache->increment('visits'), 6);
    same([$cache->lock('report', 60)->get(), $cache->lock('report', 60)->get()], [true, false]);
}

$db = new DB();
$db->addConnection(['driver' => 'pgsql', 'url' => getenv('DATABASE_URL'), 'charset' => 'utf8', 'schema' => 'public']);
$db->setAsGlobal();
$db->bootEloquent();
$queue = new DatabaseQueue(DB::connection(), 'jobs');
$queue->setContainer($db->getContainer());

switch ($argv[1]) {
    case 'migrate': migrate($db); break;
    case 'query': query(); break;
    case 'enqueue': foreach (range(0, 29) as $n) $queue->push('CountView', 101 + $n % 4); break;
    case 'work': while ($job = $queue->pop()) $job->fire(); break;
    case 'wipe': DB::schema()->dropAllTables(); break;
}
