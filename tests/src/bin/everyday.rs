//! A day's ordinary work on PostgreSQL 15 and on Meridian: `scripts/everyday` starts them.
//!
//! `everyday --server PostgreSQL:PORT --server Meridian:PORT [--rows N] [--only REGEX] [--rounds N] [--limit SECONDS] [--minutes M] [--neighbours] [--out DIR]
//! [--beside FILE] [--tpch SCALE --workload COMMAND] [--skew]`

use std::io::Write as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use meridian_tests::everyday::list::List;
use meridian_tests::everyday::measure::{Options, measure_with_first_run};
use meridian_tests::everyday::report::{Line, Report};
use meridian_tests::everyday::server::Server;
use meridian_tests::everyday::text::Numbers;
use meridian_tests::everyday::{orders, tpch};
use meridian_tests::heavy::neighbours::Neighbours;
use regex::Regex;

/// With more rows there is more time.
const QUICK_ROWS: u32 = 200_000;

struct Words {
    servers: Vec<(String, u16)>,
    rows: u32,
    only: Regex,
    rounds: usize,
    limit: Option<u64>,
    minutes: Option<u64>,
    neighbours: bool,
    out: PathBuf,
    beside: Option<PathBuf>,
    tpch: Option<f64>,
    workload: String,
    skew: bool,
}

impl Words {
    fn read() -> Result<Self> {
        let mut words = Words {
            servers: vec![],
            rows: 50_000,
            only: Regex::new("")?,
            rounds: 3,
            limit: None,
            minutes: None,
            neighbours: false,
            out: PathBuf::from("everyday-results"),
            beside: None,
            tpch: None,
            workload: String::new(),
            skew: false,
        };
        let mut all = std::env::args().skip(1);
        while let Some(word) = all.next() {
            match word.as_str() {
                "--neighbours" => {
                    words.neighbours = true;
                    continue;
                }
                "--skew" => {
                    words.skew = true;
                    continue;
                }
                _ => {}
            }
            let value = all.next().with_context(|| format!("{word} wants a value"))?;
            match word.as_str() {
                "--server" => {
                    let (name, port) = value.split_once(':').context("--server NAME:PORT")?;
                    words.servers.push((name.to_owned(), port.parse()?));
                }
                "--rows" => words.rows = value.parse()?,
                "--only" => words.only = Regex::new(&format!("(?i){value}"))?,
                "--rounds" => words.rounds = value.parse()?,
                "--limit" => words.limit = Some(value.parse()?),
                "--minutes" => words.minutes = Some(value.parse()?),
                "--out" => words.out = value.into(),
                "--beside" => words.beside = Some(value.into()),
                "--tpch" => words.tpch = Some(value.parse()?),
                "--workload" => words.workload = value,
                _ => bail!("unknown option {word}; scripts/everyday says which there are"),
            }
        }
        Ok(words)
    }
}

fn main() -> Result<()> {
    let words = Words::read()?;
    let [theirs, ours] = &words.servers[..] else { bail!("two servers: --server PostgreSQL:PORT --server Meridian:PORT") };
    let mut servers = [Server::open(&theirs.0, theirs.1, theirs.1)?, Server::open(&ours.0, ours.1, theirs.1)?];
    std::fs::create_dir_all(&words.out).with_context(|| words.out.display().to_string())?;
    let text = match words.tpch {
        Some(scale) => queries(&words, &servers, scale)?,
        None if words.skew => orders::compare(&mut servers, &Numbers::of(words.rows))?,
        None => return day(&words, &mut servers),
    };
    let file = words.out.join(if words.skew { "skew.md" } else { "tpch.md" });
    std::fs::write(&file, &text)?;
    println!("{text}");
    eprintln!("written: {}", file.display());
    Ok(())
}

impl Words {
    fn is_quick(&self) -> bool {
        self.rows <= QUICK_ROWS
    }

    fn options(&self) -> Options {
        let limit = Duration::from_secs(self.limit.unwrap_or(if self.is_quick() { 60 } else { 20 }));
        Options { rounds: self.rounds, limit, neighbours: self.neighbours }
    }
}

fn queries(words: &Words, servers: &[Server; 2], scale: f64) -> Result<String> {
    let mut report = Report::beside(words.beside.as_deref())?;
    report.lines = tpch::measure(servers, &words.workload, scale, &words.options(), &words.out)?;
    let lines: String = report.lines.iter().map(|line| format!("{}\n", line.json(words.rows))).collect();
    std::fs::write(words.out.join("tpch.jsonl"), lines)?;
    Ok(report.markdown() + &tpch::totals(&report.lines))
}

/// All pieces, as far as they were asked for.
fn day(words: &Words, servers: &mut [Server; 2]) -> Result<()> {
    let (began, list, numbers) = (Instant::now(), List::read()?, Numbers::of(words.rows));
    // Beside neighbours, whose slow answers are few, all takes twice as long.
    let minutes = if words.is_quick() { 5 } else { 25 } * if words.neighbours { 2 } else { 1 };
    let time = Duration::from_secs(60 * words.minutes.unwrap_or(minutes));
    let pieces: Vec<_> = list.pieces.iter().filter(|piece| words.only.is_match(&piece.name)).collect();
    let mut report = Report::beside(words.beside.as_deref())?;
    let mut lines = std::fs::File::create(words.out.join("everyday.jsonl"))?;
    let mut periods = std::fs::File::create(words.out.join("periods.tsv"))?;
    load(servers, &list, &numbers)?;
    for (at, piece) in pieces.iter().enumerate() {
        let share = time.saturating_sub(began.elapsed()) / (pieces.len() - at) as u32;
        let (measured, first_run) = measure_with_first_run(servers, piece, &numbers, &words.options(), share);
        let line = Line::new(piece, measured);
        first_run.inspect(|seconds| report.add_first_run(&line.name, *seconds));
        eprintln!("{}", line.brief());
        let mut json = line.json(words.rows);
        json["first_run_seconds"] = first_run.map(Vec::from).into();
        writeln!(lines, "{json}")?;
        periods.write_all(line.periods().as_bytes())?;
        report.lines.push(line);
        // What is there if somebody stops it.
        std::fs::write(words.out.join("everyday.md"), report.markdown())?;
    }
    println!("{}", report.markdown());
    eprintln!("{} pieces in {:.0} s; written: {}", pieces.len(), began.elapsed().as_secs_f64(), words.out.join("everyday.md").display());
    Ok(())
}

/// Makes the common tables on both servers at the same time.
fn load(servers: &mut [Server; 2], list: &List, numbers: &Numbers) -> Result<()> {
    let load = |server: &mut Server| -> Result<Duration> {
        let began = Instant::now();
        server.prepare(&list.tables, numbers).with_context(|| format!("tables on {}", server.name))?;
        Neighbours::furnish(server.port)?;
        Ok(began.elapsed())
    };
    let loaded = std::thread::scope(|scope| {
        let threads = servers.each_mut().map(|server| scope.spawn(move || load(server)));
        threads.map(|thread| thread.join().map_err(|_| anyhow!("a loader panicked"))?)
    });
    for (server, took) in servers.iter().zip(loaded) {
        eprintln!("{}: tables are there after {:.1} s", server.name, took?.as_secs_f64());
    }
    Ok(())
}
