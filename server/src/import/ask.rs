//! Asking in a terminal, or stopping with the flags that settle it.

use std::io::{BufRead, IsTerminal, Write};
use std::path::Path;

use anyhow::{Context, Result};

use super::file::Input;
use super::options::{Answer, Question, Reading};
use super::plan::{Plan, TableColumn};

/// Plans a file. What is open is asked for, if somebody is there to answer; the answers hold for the files after it too.
///
/// # Errors
/// A [`Question`] if nobody is.
pub(crate) fn plan(path: &Path, reading: &mut Reading, table: Option<&[TableColumn]>) -> Result<Plan> {
    // A line's number is that of one file.
    let lines = (reading.header, reading.skip.clone());
    loop {
        let planned =
            Input::open(path, reading).and_then(|input| Plan::new(input, reading, table).with_context(|| path.display().to_string()));
        let error = match planned {
            Ok(plan) => {
                (reading.header, reading.skip) = lines;
                return Ok(plan);
            }
            Err(error) => error,
        };
        let Some(question) = error.downcast_ref::<Question>() else { return Err(error) };
        match answer(path, question)? {
            Some(answer) => reading.hear(answer),
            None => return Err(error),
        }
    }
}

fn answer(path: &Path, question: &Question) -> Result<Option<Answer>> {
    let (stdin, mut stderr) = (std::io::stdin(), std::io::stderr());
    if !stdin.is_terminal() || !stderr.is_terminal() || question.choices.is_empty() {
        return Ok(None);
    }
    writeln!(stderr, "{}: {}", path.display(), question.about)?;
    for (at, (answer, meaning)) in question.choices.iter().enumerate() {
        writeln!(stderr, "  {}  {meaning} ({answer})", at + 1)?;
    }
    loop {
        write!(stderr, "Which one (1 to {}, or nothing to stop)? ", question.choices.len())?;
        stderr.flush()?;
        let mut line = String::new();
        if stdin.lock().read_line(&mut line)? == 0 || line.trim().is_empty() {
            return Ok(None);
        }
        let chosen = line.trim().parse::<usize>().ok().and_then(|number| question.choices.get(number.checked_sub(1)?));
        if let Some((answer, _)) = chosen {
            return Ok(Some(answer.clone()));
        }
    }
}
