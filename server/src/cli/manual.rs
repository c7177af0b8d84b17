//! Commands of `meridian` that the pages name exist, with these flags and values: each is parsed as the binary would parse it.

use std::path::{Path, PathBuf};

use clap::CommandFactory;
use clap::error::ErrorKind;

use super::CommandLine;

/// Words that may stand before a command in a shell.
const BEFORE: [&str; 9] = ["do", "then", "else", "if", "until", "while", "!", "sudo", "exec"];
/// What stands for any server in the pages.
const URL: &str = "postgresql://root@127.0.0.1:26257/defaultdb";

/// A command as it stands in a page.
#[derive(Debug, PartialEq, Eq)]
struct Named {
    words: Vec<String>,
    /// More belongs to it than is shown: `meridian start … --locality region=eu`, or a command that a sentence names.
    partly: bool,
}

impl Named {
    /// What the binary says against it.
    fn error(&self) -> Option<String> {
        let error = CommandLine::command().try_get_matches_from(&self.words).err()?;
        let missing =
            [ErrorKind::MissingRequiredArgument, ErrorKind::MissingSubcommand, ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand];
        let fine =
            matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) || self.partly && missing.contains(&error.kind());
        (!fine).then(|| format!("{}\n{error}", self.words.join(" ")))
    }
}

/// The commands of `meridian` in a line of a shell, comments and redirections left out.
fn commands(line: &str) -> Vec<Named> {
    let (mut found, mut words, mut word) = (Vec::new(), Vec::new(), None::<String>);
    let (mut quote, mut redirected) = (None, false);
    let mut chars = line.chars().chain([';']).peekable();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (Some(open), c) if c == open => quote = None,
            (Some(_), c) => word.get_or_insert_default().push(c),
            (None, '\'' | '"') => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (None, '#') if word.is_none() => break,
            (None, '>' | '<') => {
                word = None;
                redirected = true;
                while chars.next_if(|c| matches!(c, '>' | '<' | '&' | ' ')).is_some() {}
            }
            (None, ' ' | ';' | '|' | '&') => {
                let whole = word.take();
                if !std::mem::take(&mut redirected) || whole.is_none() {
                    words.extend(whole);
                }
                if c != ' ' {
                    found.extend(named(std::mem::take(&mut words)));
                }
            }
            (None, c) => word.get_or_insert_default().push(c),
        }
    }
    found.extend(named(words));
    found
}

/// These words, if they are a command of ours.
fn named(words: Vec<String>) -> Option<Named> {
    let prompt =
        |word: &str| word.ends_with('$') || BEFORE.contains(&word) || word.split_once('=').is_some_and(|(name, _)| !name.starts_with('-'));
    let partly = words.iter().any(|word| word == "…");
    let mut words: Vec<String> = words.into_iter().skip_while(|word| prompt(word)).filter(|word| word != "…").collect();
    match words.first()?.as_str() {
        "meridian" => {}
        // The same commands as a program of their own.
        "workload" => words.insert(0, "meridian".into()),
        _ => return None,
    }
    for word in &mut words {
        if word == "URL" {
            URL.clone_into(word);
        }
    }
    Some(Named { words, partly })
}

/// The commands of a page: whole ones in its blocks, and those that its sentences name.
fn in_page(text: &str) -> Vec<Named> {
    let mut found = Vec::new();
    for (at, part) in text.split("```").enumerate() {
        if at % 2 == 0 {
            let spans = part.lines().flat_map(|line| line.split('`').skip(1).step_by(2));
            found.extend(spans.flat_map(commands).map(|command| Named { partly: true, ..command }));
        } else if let Some((language, block)) = part.split_once('\n')
            && matches!(language, "" | "sh")
        {
            found.extend(block.replace("\\\n", " ").lines().flat_map(commands));
        }
    }
    found
}

fn pages() -> Vec<PathBuf> {
    let root = Path::new("..");
    let mut pages = vec![root.join("README.md"), root.join("ARCHITECTURE.md")];
    let mut folders = vec![root.join("docs")];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "md") {
                pages.push(path);
            }
        }
    }
    pages
}

#[test]
fn what_the_pages_name_can_be_given() {
    let (mut wrong, mut count) = (Vec::new(), 0);
    for page in pages() {
        let commands = in_page(&std::fs::read_to_string(&page).unwrap());
        count += commands.len();
        let name = page.file_name().unwrap_or_default().display();
        wrong.extend(commands.iter().filter_map(Named::error).map(|error| format!("{name}: {error}")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(count > 50, "only {count} commands were found");
}

#[test]
fn the_examples_in_the_help_can_be_given() {
    let meridian = CommandLine::command();
    for help in meridian.get_subcommands().chain([&meridian]).filter_map(clap::Command::get_after_help) {
        let examples: Vec<Named> = help.to_string().replace("\\\n", " ").lines().flat_map(commands).collect();
        assert!(!examples.is_empty(), "{help}");
        assert_eq!(examples.iter().filter_map(Named::error).collect::<Vec<_>>(), Vec::<String>::new());
    }
}

#[test]
fn commands_are_cut_out_of_lines() {
    let words = |line: &str| commands(line).into_iter().map(|command| command.words.join(" ")).collect::<Vec<_>>();
    assert_eq!(
        words("$ meridian start-single-node --data-dir 'my data' >node.log 2>&1 &"),
        ["meridian start-single-node --data-dir my data"]
    );
    assert_eq!(words("mkdir x && meridian cert create-ca --certs-dir x   # once"), ["meridian cert create-ca --certs-dir x"]);
    assert_eq!(words("host1$ PGPASSWORD=x workload bank check"), ["meridian workload bank check"]);
    assert!(words("meridian: a.csv: no such file; psql -c 'meridian'").is_empty());
    let partly = &commands("meridian start … --locality region=eu")[0];
    assert!(partly.partly && partly.error().is_none(), "{partly:?}");
    assert!(commands("meridian init --nowhere")[0].error().is_some());
}

/// The flags with which the package's service starts, and those that its configuration and the manual recommend.
#[test]
fn the_service_can_start_as_it_is_configured() {
    let file = crate::reference::service(CommandLine::command());
    let folder = Path::new("../docs/operations");
    let manual = ["deployment.md", "security.md"].map(|page| std::fs::read_to_string(folder.join(page)).unwrap()).concat();
    let lines = || file.lines().chain(manual.lines()).map(|line| line.trim_start_matches(['#', ' ']));
    let values = |name: &'static str| {
        lines().filter_map(move |line| line.strip_prefix(name)).map(|value| value.trim_matches('"')).collect::<Vec<_>>()
    };
    let (named, flags) = (values("MERIDIAN_COMMAND="), values("MERIDIAN_FLAGS="));
    assert_eq!(named, ["start-single-node", "start", "start"]);
    for (command, flags) in named.iter().zip(flags) {
        assert_eq!(commands(&format!("meridian {command} {flags}"))[0].error(), None);
    }
    let others = lines().filter(|line| line.starts_with("meridian ")).flat_map(commands);
    assert_eq!(others.filter_map(|command| command.error()).collect::<Vec<_>>(), Vec::<String>::new());
}
