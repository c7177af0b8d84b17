//! `template1` serves to create databases and roles, and stays empty.

use crate::client::{Gateways, simulated};

#[test]
fn the_templates_stay_empty() {
    simulated(async {
        let gateways = Gateways::start(1).await;
        let mut client = gateways.client_of(1, "template1").await;
        let listed = client.run("select datname, datallowconn from pg_database where datistemplate order by 1").await.unwrap();
        assert_eq!(listed, [["template0", "f"], ["template1", "t"]]);
        client
            .all("create role app login; create database shop template template1 owner app; grant temp on database template1 to app")
            .await;
        client.all("create temp table scratch (a int); alter database shop rename to store; drop database store").await;
        for (statement, code) in [
            ("create table t (a int)", "0A000"),
            ("create extension hstore", "0A000"),
            ("grant create on schema public to app", "0A000"),
            ("alter default privileges grant select on tables to app", "0A000"),
            ("alter database template0 rename to other", "0A000"),
            ("drop database template0", "42809"),
            ("create database copy template postgres", "0A000"),
            ("create database copy template missing", "3D000"),
            ("create database copy encoding 'LATIN1'", "0A000"),
            ("create database copy template template0 encoding 'SQL_ASCII' locale 'C'", "0A000"),
        ] {
            assert_eq!(client.run(statement).await.expect_err(statement).code.as_str(), code, "{statement}");
        }
    });
}
