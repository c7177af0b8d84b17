//! The examples at the end of `--help`. A test in `manual` parses each of them.

pub(super) const MERIDIAN: &str = "\
Examples:
  # Run one node, without TLS or passwords
  meridian start-single-node --data-dir data --insecure
  # Run a query
  meridian sql -c 'SELECT version()'
  # Run three regions on this machine
  meridian cluster up --dir demo --sample-data";

pub(super) const START_SINGLE_NODE: &str = "\
Examples:
  # For development, without TLS or passwords
  meridian start-single-node --data-dir data --insecure
  # With certificates from `meridian cert`, and a directory for backups
  mkdir backups
  meridian start-single-node --data-dir data --certs-dir certs --backup-dir backups";

pub(super) const START: &str = "\
Examples:
  # Start a node on each of three hosts. This one is db1
  meridian start --data-dir data --certs-dir certs --locality region=eu-west,zone=a \\
      --listen 0.0.0.0:26257 --rpc-listen 0.0.0.0:26357 --advertise db1:26357 \\
      --join db1:26357,db2:26357,db3:26357
  # Then initialize the cluster, once
  meridian init --host db1:26357 --certs-dir certs";

pub(super) const INIT: &str = "\
Examples:
  meridian init --host db1:26357 --certs-dir certs";

pub(super) const CLUSTER: &str = "\
Examples:
  meridian cluster up --dir demo --sample-data
  meridian cluster tour --dir demo
  meridian cluster partition eu-west --dir demo
  meridian cluster heal --dir demo
  meridian cluster down --dir demo";

pub(super) const SQL: &str = "\
Examples:
  meridian sql -c 'SELECT version()'
  meridian sql --url postgresql://root@db1:26257/shop -f schema.sql";

pub(super) const IMPORT: &str = "\
Examples:
  # Show the table that would be created
  meridian import customers.csv --dry-run
  # Import two files into one table
  meridian import january.csv february.csv --table orders --primary-key id --type zip=text";

pub(super) const MIGRATE: &str = "\
Examples:
  # Report unsupported features
  meridian migrate --from postgresql://postgres@old/shop --check
  # Copy the database and replicate its changes
  meridian migrate --from postgresql://postgres@old/shop
  # Finish, after the application has stopped writing
  meridian migrate --from postgresql://postgres@old/shop --cut-over";

pub(super) const REGIONS: &str = "\
Examples:
  # Let every region read locally
  meridian regions plan --url postgresql://root@localhost:26257/shop --apply
  # Show which tables would be placed with their tenant
  meridian regions plan --url postgresql://root@localhost:26257/shop --root tenant
  # Return all tables to the primary region
  meridian regions plan --url postgresql://root@localhost:26257/shop --undo --apply";

pub(super) const CHANGES: &str = "\
Examples:
  # Print the changes to one table from now on
  meridian changes --table orders
  # Post all changes, and resume where the last run ended
  meridian changes --slot search --webhook https://search.example.com/changes";

pub(super) const BACKUP: &str = "\
Examples:
  meridian backup create --to nightly
  meridian backup create --to nightly --incremental
  meridian backup verify --from nightly
  meridian backup archive start --to s3://bucket/archive --retention 30d";

pub(super) const RESTORE: &str = "\
Examples:
  # Restore the latest state into a new cluster
  meridian restore --from nightly
  # Restore an earlier state of one database under a new name
  meridian restore --from archive --database shop --as shop_before --at '2026-12-29 14:05+01'";

pub(super) const CHECK: &str = "\
Examples:
  meridian check
  meridian check --database shop --table orders";

pub(super) const STORE: &str = "\
Examples:
  meridian store check --data-dir data
  # Report what a recovery from one surviving node would lose
  meridian store recover --data-dir data --backup-dir backups --to recovered";

pub(super) const NODE: &str = "\
Examples:
  meridian node list --host db1:26357 --certs-dir certs
  meridian node survival --host db1:26357 --certs-dir certs
  meridian node decommission 4 --host db1:26357 --certs-dir certs";

pub(super) const CERT: &str = "\
Examples:
  meridian cert create-ca --certs-dir certs
  meridian cert create-node --certs-dir certs localhost 127.0.0.1
  meridian cert create-client --certs-dir certs root";

pub(super) const WORKLOAD: &str = "\
Examples:
  meridian workload tpcc init --warehouses 10
  meridian workload tpcc run --warehouses 10 --duration 5m
  meridian workload tpcc check";
