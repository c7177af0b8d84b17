//! What real clocks do, and what becomes of a node's time: one file a scenario.
//!
//! Commands: `start alone|together|apart [bound=5ms]`, `pass 10s` (time goes by, with a look at the host's clock each millisecond or so), `set back|forward 15s` (somebody steps the host's clock),
//! `bound 9ms`, `fails` and `reads` (the source), `suspend 8h` (the host sleeps: both clocks go on), `pause 10s` (a virtual machine stands still: neither does), `restart [reboot]`.
//! Each block ends with where the node's time stands.

use std::error::Error;
use std::fmt::Write as _;
use std::time::Duration;

use crate::PhysicalReading;
use crate::course::{Course, Keeping, Look, Span};
use crate::mark::{Mark, Marks};

/// The most looks in one stretch of time.
const LOOKS: u64 = 20_000;
const MILLISECOND: u64 = 1_000_000;

struct Host {
    /// The monotonic clock.
    boot: u64,
    monotonic: u64,
    /// The time of day.
    unix_nanos: u64,
    bound: u64,
    fails: bool,
}

impl Host {
    fn look(&self) -> Option<Look> {
        let offset = self.unix_nanos as i64 - self.monotonic as i64;
        (!self.fails).then_some(Look { offset, slack: 0, error_nanos: self.bound })
    }

    fn pass(&mut self, nanos: u64) {
        self.monotonic += nanos;
        self.unix_nanos += nanos;
    }
}

struct Script {
    host: Host,
    node: Option<(Keeping, Course)>,
    marks: Marks,
    remembered: Option<Mark>,
    /// What the store had seen when the node was started.
    floor: u64,
    /// The greatest reading of a lone node.
    highest: u64,
}

impl Default for Script {
    fn default() -> Self {
        // Noon of some day: midnight is where leap seconds are.
        let host = Host {
            boot: 1,
            monotonic: 1_000_000_000,
            unix_nanos: 1_790_000_000_000_000_000 / 86_400_000_000_000 * 86_400_000_000_000,
            bound: 0,
            fails: false,
        };
        Script {
            host: Host { unix_nanos: host.unix_nanos + 43_200_000_000_000, ..host },
            node: None,
            marks: Marks::default(),
            remembered: None,
            highest: 0,
            floor: 0,
        }
    }
}

fn duration(text: &str) -> Result<u64, Box<dyn Error>> {
    let end = text.find(|c: char| !c.is_ascii_digit()).ok_or("a unit")?;
    let unit = match &text[end..] {
        "ms" => MILLISECOND,
        "s" => 1_000_000_000,
        "h" => 3_600_000_000_000,
        other => return Err(format!("unit {other}").into()),
    };
    Ok(text[..end].parse::<u64>()? * unit)
}

impl Script {
    fn start(&mut self, keeping: Keeping) -> Result<(), Box<dyn Error>> {
        let look = self.host.look().ok_or("the source fails")?;
        self.floor = self.remembered.map_or(0, |mark| mark.floor(self.host.boot, self.host.monotonic));
        self.node = Some((keeping, Course::start(keeping, self.host.monotonic, look, self.floor)));
        self.marks = Marks::default();
        Ok(())
    }

    fn reading(&self) -> Option<PhysicalReading> {
        self.node.as_ref().map(|(_, course)| course.stretch().at(self.host.monotonic))
    }

    /// One look, as a reader of the clock takes it.
    fn look(&mut self, output: &mut String) -> Result<(), Box<dyn Error>> {
        let (now, look) = (self.host.monotonic, self.host.look());
        let Some((keeping, course)) = &mut self.node else { return Ok(()) };
        if !course.is_kept_by(now, look.as_ref())
            && let Some(event) = course.steer(now, look.as_ref())
        {
            writeln!(output, "{event}")?;
        }
        let reading = course.stretch().at(now);
        if *keeping == Keeping::Alone {
            assert!(reading.unix_nanos >= self.highest, "time went back");
            self.highest = reading.unix_nanos;
        }
        let reached = reading.unix_nanos + reading.error_nanos;
        // A node that waits has not opened its store for writing yet.
        if reached >= self.floor
            && let Some(mark) = self.marks.due(self.host.boot, now, reached, course.wants_hurry)
        {
            self.marks.written(mark, true, now);
            course.may_hurry = mark.hurries;
            self.remembered = Some(mark);
        }
        Ok(())
    }

    fn pass(&mut self, nanos: u64, output: &mut String) -> Result<(), Box<dyn Error>> {
        let (end, grain) = (self.host.monotonic + nanos, MILLISECOND.max(nanos / LOOKS));
        while self.host.monotonic < end {
            let next = self.node.as_ref().map_or(end, |(_, course)| course.next);
            let until =
                if next < self.host.monotonic + MILLISECOND { next.max(self.host.monotonic + 1) } else { self.host.monotonic + grain };
            self.host.pass(until.min(end) - self.host.monotonic);
            self.look(output)?;
        }
        Ok(())
    }
}

impl goldenscript::Runner for Script {
    type Command = goldenscript::Command;

    fn run(&mut self, command: &goldenscript::Command, _: &goldenscript::Context) -> Result<String, Box<dyn Error>> {
        let (mut args, mut output) = (command.consume_args(), String::new());
        match command.name.as_str() {
            "start" => {
                if let Some(bound) = args.take_key("bound") {
                    self.host.bound = duration(bound)?;
                }
                let keeping = match args.next_pos() {
                    Some("alone") => Keeping::Alone,
                    Some("together") => Keeping::Together,
                    Some("apart") => Keeping::Apart,
                    other => return Err(format!("start {other:?}").into()),
                };
                self.start(keeping)?;
                self.look(&mut output)?;
            }
            "pass" => self.pass(duration(args.next_pos().ok_or("how long")?)?, &mut output)?,
            "set" => {
                let way = args.next_pos().ok_or("which way")?;
                let by = duration(args.next_pos().ok_or("by how much")?)?;
                self.host.unix_nanos = match way {
                    "back" => self.host.unix_nanos - by,
                    "forward" => self.host.unix_nanos + by,
                    other => return Err(format!("set {other}").into()),
                };
                self.pass(MILLISECOND, &mut output)?;
            }
            "bound" => self.host.bound = duration(args.next_pos().ok_or("which")?)?,
            "fails" => self.host.fails = true,
            "reads" => self.host.fails = false,
            "suspend" => {
                self.host.pass(duration(args.next_pos().ok_or("how long")?)?);
                self.look(&mut output)?;
            }
            "pause" => {
                args.next_pos();
                self.look(&mut output)?;
            }
            "restart" => {
                let (keeping, _) = self.node.take().ok_or("nothing runs")?;
                if args.next_pos() == Some("reboot") {
                    (self.host.boot, self.host.monotonic) = (self.host.boot + 1, 1_000_000_000);
                }
                self.start(keeping)?;
                self.look(&mut output)?;
            }
            other => return Err(format!("unknown command {other}").into()),
        }
        args.reject_next()?;
        Ok(output)
    }

    fn end_block(&mut self, _: &goldenscript::Block) -> Result<String, Box<dyn Error>> {
        let Some(reading) = self.reading() else { return Ok(String::new()) };
        let apart = Duration::from_nanos(reading.unix_nanos.abs_diff(self.host.unix_nanos));
        let side = if reading.unix_nanos >= self.host.unix_nanos { "ahead of" } else { "behind" };
        let error = Duration::from_nanos(reading.error_nanos);
        let mut text = match apart < Duration::from_micros(20) {
            true => format!("time is the host's clock's, ±{error:.3?}"),
            false => format!("time is {} {side} the host's clock, ±{error:.3?}", Span(apart)),
        };
        if let Some((_, course)) = &self.node {
            let apart = course.at_host(self.host.unix_nanos).abs_diff(reading.unix_nanos);
            assert!(apart < 2 * MILLISECOND, "the present is found {apart} ns off");
        }
        let node = self.node.as_ref().map(|(keeping, course)| (*keeping, course.verdict(self.host.monotonic)));
        let latest = reading.unix_nanos + reading.error_nanos;
        if latest < self.floor {
            write!(text, "; the node waits for {:.1?}", Duration::from_nanos(self.floor - latest))?;
        }
        if let Some((_, Some(why))) = node {
            write!(text, "\nstands down: {why}")?;
        }
        Ok(text + "\n")
    }
}

#[test]
fn scenarios() {
    let dir = "src/scenarios";
    let mut paths: Vec<_> = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    assert!(!paths.is_empty());
    let mut others = String::new();
    for path in paths {
        let expected = std::fs::read_to_string(&path).unwrap();
        let output =
            goldenscript::generate(&mut Script::default(), &expected).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
            std::fs::write(&path, output).unwrap();
        } else if output != expected {
            write!(others, "\n==> {} <==\n{output}", path.display()).unwrap();
        }
    }
    assert!(others.is_empty(), "these scenarios end otherwise:{others}");
}
