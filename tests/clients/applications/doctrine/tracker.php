<?php

require 'Doctrine/ORM/autoload.php';
require 'Symfony/Component/Cache/autoload.php';

use Doctrine\Common\Collections\ArrayCollection;
use Doctrine\DBAL\DriverManager;
use Doctrine\DBAL\LockMode;
use Doctrine\ORM\EntityManager;
use Doctrine\ORM\Mapping as ORM;
use Doctrine\ORM\ORMSetup;
use Doctrine\ORM\Tools\Pagination\Paginator;
use Doctrine\ORM\Tools\SchemaTool;

#[ORM\Entity]
class Label
{
    #[ORM\Id, ORM\GeneratedValue(strategy: 'IDENTITY'), ORM\Column] public int $id;

    public function __construct(#[ORM\Column(length: 30, unique: true, options: ['comment' => 'Shown in lists'])] public string $name) {}
}

#[ORM\Entity, ORM\InheritanceType('JOINED'), ORM\DiscriminatorMap(['ticket' => Ticket::class, 'bug' => Bug::class])]
#[ORM\Index(columns: ['title'], options: ['where' => '(closed = false)'])]
class Ticket
{
    #[ORM\Id, ORM\GeneratedValue, ORM\Column] public int $id;
    #[ORM\Version, ORM\Column(type: 'integer')] public int $version;
    #[ORM\Column(options: ['default' => false])] public bool $closed = false;
    #[ORM\Column(type: 'json', options: ['jsonb' => true])] public array $details = ['seen' => 1];
    #[ORM\Column(type: 'decimal', precision: 6, scale: 2)] public string $hours = '1.50';
    #[ORM\Column(type: 'datetimetz_immutable', nullable: true)] public ?DateTimeImmutable $due = null;
    #[ORM\ManyToMany(targetEntity: Label::class, cascade: ['persist'])] public $labels;

    public function __construct(#[ORM\Column] public string $title, array $labels)
    {
        $this->labels = new ArrayCollection($labels);
    }
}

#[ORM\Entity]
class Bug extends Ticket
{
    #[ORM\Column(type: 'smallint')] public int $severity = 2;
}

function same($found, $wanted)
{
    if ($found !== $wanted) {
        throw new Exception('found ' . json_encode($found) . ', wanted ' . json_encode($wanted));
    }
}

$connection = DriverManager::getConnection(['url' => getenv('DATABASE_URL')]);
$connection->setNestTransactionsWithSavepoints(true);
$em = new EntityManager($connection, ORMSetup::createAttributeMetadataConfiguration([], true));
$classes = array_map([$em, 'getClassMetadata'], [Label::class, Ticket::class, Bug::class]);
$tool = new SchemaTool($em);

echo "step: create and compare the schema\n";
$tool->createSchema($classes);
same($tool->getUpdateSchemaSql($classes), []);
$connection->executeStatement('ALTER TABLE ticket DROP due, ALTER hours TYPE int, ALTER closed DROP DEFAULT');
same(count($tool->getUpdateSchemaSql($classes)) >= 3, true);
$tool->updateSchema($classes);
same($tool->getUpdateSchemaSql($classes), []);
same($connection->createSchemaManager()->listTableColumns('label')['name']->getComment(), 'Shown in lists');

echo "step: persist and query\n";
$labels = [new Label('urgent'), new Label('easy')];
foreach (range(1, 10) as $n) {
    $ticket = new ($n % 2 ? Bug::class : Ticket::class)("Ticket $n", array_slice($labels, 0, $n % 3));
    $ticket->due = new DateTimeImmutable("2024-01-$n 12:00+02");
    $em->persist($ticket);
}
$em->flush();
$em->clear();
$page = new Paginator($em->createQuery('SELECT t, l FROM Ticket t JOIN t.labels l ORDER BY t.due DESC')->setFirstResult(1)->setMaxResults(2));
same([count($page), array_map(fn ($ticket) => $ticket->title, iterator_to_array($page))], [7, ['Ticket 8', 'Ticket 7']]);
$query = $em->createQuery("SELECT sum(t.hours) FROM Ticket t WHERE t INSTANCE OF Bug AND SIZE(t.labels) > 0 AND DATE_ADD(t.due, 2, 'day') > :day");
same($query->setParameter('day', '2024-01-04')->getSingleScalarResult(), '3.00');

echo "step: lock, and change a class hierarchy in bulk\n";
$em->wrapInTransaction(function ($em) {
    $em->getRepository(Label::class)->findOneBy(['name' => 'easy'])->name = 'simple';
    $em->find(Label::class, 1, LockMode::PESSIMISTIC_WRITE);
    $em->find(Ticket::class, 1)->details = ['seen' => 2];
});
same($em->find(Ticket::class, 1)->version, 2);
same($em->createQuery('UPDATE Bug b SET b.closed = true, b.severity = b.severity + 1 WHERE b.id > 4')->execute(), 3);
same($em->createQuery('DELETE Ticket t WHERE t.closed = true')->execute(), 3);

echo "step: drop the schema\n";
$tool->dropDatabase();
same($connection->createSchemaManager()->listTableNames(), []);
