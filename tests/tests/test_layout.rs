//! Cargo does not discover test files by itself here, so a file that no executable names would silently never run.

use anyhow::{Result, ensure};
use meridian_tests::pages::root;

/// Each folder of integration tests, with the root modules of its executables.
const FOLDERS: [(&str, &[&str]); 5] = [
    ("sql/tests", &["main"]),
    ("storage/tests", &["main"]),
    ("tests/model/tests", &["main"]),
    ("tests/tests", &["simulation", "system"]),
    ("txn/tests", &["main"]),
];

#[test]
fn every_test_file_is_a_module_of_an_executable() -> Result<()> {
    for (folder, roots) in FOLDERS {
        let path = root().join(folder);
        let declared: String =
            roots.iter().map(|name| std::fs::read_to_string(path.join(format!("{name}.rs")))).collect::<Result<_, _>>()?;
        for entry in std::fs::read_dir(&path)? {
            let file = entry?.file_name().to_string_lossy().into_owned();
            let Some(name) = file.strip_suffix(".rs").filter(|name| !roots.contains(name)) else { continue };
            ensure!(declared.lines().any(|line| line == format!("mod {name};")), "{folder}/{file} is no module of {roots:?}");
        }
    }
    Ok(())
}
