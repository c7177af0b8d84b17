//! `meridian import` against a real node: tables made and filled, refusals of the server named by the lines of the file, nothing left behind.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use meridian_tests::bank::connect;
use meridian_tests::process::{Scratch, Server, ServerOptions, binary, port};

struct Importer<'a> {
    url: String,
    directory: &'a Path,
}

impl Importer<'_> {
    /// Writes a file and imports it: whether that succeeded, and what was said.
    fn run(&self, name: &str, text: &str, flags: &[&str]) -> Result<(bool, String)> {
        let path = self.directory.join(name);
        std::fs::write(&path, text)?;
        let output = Command::new(binary()).args(["import", "--url", &self.url]).args(flags).arg(path).stdin(Stdio::null()).output()?;
        Ok((output.status.success(), String::from_utf8(output.stdout)? + &String::from_utf8(output.stderr)?))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_become_tables() -> Result<()> {
    let scratch = Scratch::new("import")?;
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(500)))?;
    let importer = Importer { url: server.url(), directory: scratch.path() };
    let client = connect(&server.url()).await.map_err(anyhow::Error::msg)?;
    let one = async |sql: &str| client.query_one(sql, &[]).await.map(|row| row.get::<_, String>(0));

    let sales = "Shop;;\r\n\r\nOrder ID;Day;Amount €\r\n1;31.01.2024;1.234,50\r\n2;1.2.2024;-7,25\r\n\r\nTotal;;1.227,25\r\n";
    let (planned, said) = importer.run("sales.csv", sales, &["--dry-run", "--primary-key", "order_id"])?;
    ensure!(planned && said.contains("new table: sales, 2 rows") && said.contains("Nothing was done"), "{said}");
    ensure!(one("SELECT (to_regclass('sales') IS NULL)::text").await? == "true");

    let (loaded, said) = importer.run("sales.csv", sales, &["--primary-key", "order_id"])?;
    ensure!(loaded && said.contains("2 rows loaded into sales."), "{said}");
    ensure!(
        one("SELECT string_agg(concat_ws(' ', order_id, day, amount), ', ' ORDER BY order_id) FROM sales").await?
            == "1 2024-01-31 1234.50, 2 2024-02-01 -7.25"
    );

    // Line 4 holds a key that is there; the row before it is taken back with it.
    let more = "Amount €,Order ID,Day\n5.5,3,2024-03-01\n\n6.5,1,2024-03-02\n";
    let (loaded, said) = importer.run("more.csv", more, &["--table", "sales"])?;
    ensure!(
        !loaded && said.contains("line 4 of ") && said.contains("23505") && said.contains("Key (order_id)=(1) already exists."),
        "{said}"
    );
    let (loaded, said) = importer.run("more.csv", more, &["--table", "sales", "--skip", "4"])?;
    ensure!(loaded && said.contains("1 rows loaded"), "{said}");
    ensure!(one("SELECT count(*)::text FROM sales").await? == "3");

    // Several files are loaded together or not at all, whatever columns they have.
    let first = scratch.path().join("first.csv");
    std::fs::write(&first, "order_id,amount\n10,1\n11,2\n")?;
    let first = first.to_string_lossy();
    let (loaded, said) = importer.run("second.csv", "day,order_id\n2024-04-01,12\n2024-04-02,1\n", &["--table", "sales", &first])?;
    ensure!(!loaded && said.contains("line 3 of ") && said.contains("second.csv"), "{said}");
    ensure!(one("SELECT count(*)::text FROM sales").await? == "3");
    let (loaded, said) = importer.run("second.csv", "day,order_id\n2024-04-01,12\n", &["--table", "sales", &first])?;
    ensure!(loaded && said.contains("3 rows loaded into sales."), "{said}");

    // A table that was made for rows that do not fit is gone again.
    let (loaded, said) = importer.run("twice.csv", "id,v\n1,a\n1,b\n", &["--primary-key", "id"])?;
    ensure!(!loaded && said.contains("line 3 of "), "{said}");
    ensure!(one("SELECT (to_regclass('twice') IS NULL)::text").await? == "true");

    // What cannot be told is asked, and nobody is there to answer.
    let (loaded, said) = importer.run("days.csv", "id,day\n1,03/04/2025\n", &[])?;
    ensure!(!loaded && said.contains("--date-order mdy  it is 2025-03-04"), "{said}");

    // The base type of a domain decides what the server would round.
    client.batch_execute("CREATE DOMAIN cents AS numeric(8,2); CREATE DOMAIN price AS cents; CREATE TABLE prices (p price)").await?;
    let (loaded, said) = importer.run("prices.csv", "p\n0.125\n", &[])?;
    ensure!(!loaded && said.contains("--round"), "{said}");
    let (loaded, said) = importer.run("prices.csv", "p\n0.125\n", &["--round"])?;
    ensure!(loaded && one("SELECT p::text FROM prices").await? == "0.13", "{said}");

    // So it does for the elements of an array.
    client.batch_execute("CREATE TABLE offers (p price[])").await?;
    let (loaded, said) = importer.run("offers.csv", "p\n{0.125}\n", &[])?;
    ensure!(!loaded && said.contains("--round"), "{said}");

    // And for fields and bounds, at any depth.
    let types = "CREATE TYPE band AS RANGE (subtype = price); CREATE TYPE entry AS (day date, b band); CREATE TABLE quotes (l entry[])";
    client.batch_execute(types).await?;
    let quotes = |bound: &str| format!("l\n{{\"(31.01.2024,\\\"[1,{bound})\\\")\"}}\n");
    let flags = ["--separator", "none", "--no-quotes"];
    let (loaded, said) = importer.run("quotes.csv", &quotes("2.555"), &flags)?;
    ensure!(!loaded && said.contains("Column l.b (numeric(8,2))") && said.contains("--round"), "{said}");
    let (loaded, said) = importer.run("quotes.csv", &quotes("2.5"), &flags)?;
    ensure!(loaded && one("SELECT l[1]::text FROM quotes").await? == "(2024-01-31,\"[1.00,2.50)\")", "{said}");

    // A later file that does not fit the first one's types names the flag that suits both.
    let (loaded, said) = importer.run("later.csv", "order_id,amount\n12,0.5\n", &["--table", "both", &first])?;
    ensure!(!loaded && said.contains("--type amount=numeric"), "{said}");
    let (loaded, said) =
        importer.run("later.csv", "order_id,amount\n12,0.5\n", &["--table", "both", "--type", "amount=numeric", &first])?;
    ensure!(loaded && one("SELECT sum(amount)::text FROM \"both\"").await? == "3.5", "{said}");

    // A header alone makes an empty table, and a system column's name is numbered.
    let (loaded, said) = importer.run("boxes.csv", "xmin,ymin\n", &[])?;
    ensure!(loaded && one("SELECT count(xmin_2)::text FROM boxes").await? == "0", "{said}");

    let rows: String = (0..5000).map(|n| format!("{{\"n\": {n}, \"tags\": [\"a\", {n}]}}\n")).collect();
    let (loaded, said) = importer.run("many.jsonl", &rows, &["--batch-rows", "1500"])?;
    ensure!(loaded && said.contains("5000 rows loaded into many."), "{said}");
    ensure!(one("SELECT count(*) || ' ' || sum(n) || ' ' || sum((tags->>1)::int) FROM many").await? == "5000 12497500 12497500");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_csv_of_copy_arrives_unchanged() -> Result<()> {
    let scratch = Scratch::new("import-copy")?;
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(542)))?;
    let importer = Importer { url: server.url(), directory: scratch.path() };
    let client = connect(&server.url()).await.map_err(anyhow::Error::msg)?;
    client.batch_execute("CREATE TABLE note (n int, body text); CREATE TABLE keyed (n serial, body text)").await?;
    let csv = "n,body\n1,  indented\n,\n2,code \n3,\"\"\n4, \n5,\n";
    let (is_loaded, said) = importer.run("note.csv", csv, &[])?;
    ensure!(!is_loaded && said.contains("line 3") && said.contains("--empty-rows keep"), "{said}");
    let (is_loaded, said) = importer.run("note.csv", csv, &["--empty-rows", "keep"])?;
    ensure!(is_loaded, "{said}");
    let rows: String = client.query_one("SELECT string_agg(quote_nullable(body), ',' ORDER BY n) FROM note", &[]).await?.get(0);
    assert_eq!(rows, "'  indented','code ','',' ',NULL,NULL");
    let (is_loaded, said) = importer.run("keyed.csv", csv, &[])?;
    ensure!(is_loaded && said.contains("5 rows loaded"), "a table that refuses NULL needs no answer: {said}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_url_commands_connect_where_the_variables_say() -> Result<()> {
    let scratch = Scratch::new("import-variables")?;
    let server = Server::start_ready(ServerOptions::single(scratch.path(), port(504)))?;
    connect(&server.url()).await.map_err(anyhow::Error::msg)?.batch_execute("CREATE DATABASE shop").await?;
    std::fs::write(scratch.path().join("sales.csv"), "id,name\n1,a\n2,b\n")?;
    let run = |words: &[&str]| -> Result<String> {
        let mut command = Command::new(binary());
        command.env("PGHOST", "127.0.0.1").env("PGPORT", port(504).to_string()).env("PGUSER", "root").env("PGDATABASE", "shop");
        let output = command.args(words).current_dir(scratch.path()).stdin(Stdio::null()).output()?;
        ensure!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    };
    let said = run(&["import", "sales.csv"])?;
    ensure!(said.contains(&format!("Destination: 127.0.0.1:{}/shop\n", port(504))), "{said}");
    run(&["workload", "kv", "init", "--keys", "10"])?;
    let said = run(&["sql", "-e", "SELECT current_database() || (SELECT count(*) FROM sales, kv)::text"])?;
    ensure!(said.contains("shop20"), "{said}");
    let said = run(&["import", "sales.csv", "--url", &server.url()])?;
    ensure!(said.contains("/defaultdb\n"), "--url comes before the variables: {said}");
    Ok(())
}
