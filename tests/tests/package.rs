//! The Debian package's maintainer scripts, run by dpkg in a scratch root. Mocks stand for systemd and for the user database.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use meridian_tests::process::Scratch;

/// The `prerm` of f8569f15, but for its test whether systemd runs.
const RELEASED_PRERM: &str = "#!/bin/sh\nsystemctl stop meridian.service || true\n";

/// `$MOCK/running` holds the version of the running node. Like systemd, the mock forgets when a unit stopped unless the unit is enabled.
const SYSTEMCTL: &str = r#"#!/bin/sh
start() { cat "$MOCK/root/version" >"$MOCK/running"; }
case "$1" in
  start) [ -e "$MOCK/running" ] || start ;;
  try-restart) [ ! -e "$MOCK/running" ] || start ;;
  stop) [ ! -e "$MOCK/running" ] || { rm "$MOCK/running"; date +%s.%6N >"$MOCK/stopped"; } ;;
  is-active) [ -e "$MOCK/running" ] ;;
  enable) touch "$MOCK/enabled" ;;
  show) [ ! -e "$MOCK/enabled" ] || [ ! -e "$MOCK/stopped" ] || date -u -d "@$(cat "$MOCK/stopped")" '+%a %F %T.%6N UTC' ;;
  daemon-reload) ;;
  *) echo "unexpected: systemctl $*" >&2; exit 2 ;;
esac
"#;

const JOURNALCTL: &str = r#"#!/bin/sh
[ ! -e "$MOCK/stopped" ] || echo "$(cat "$MOCK/stopped") host systemd[1]: Stopped meridian.service."
"#;

/// The user `meridian` does not exist here, so the mock leaves out `-d -o meridian -g meridian`.
const INSTALL: &str = "#!/bin/sh\nshift 5\nexec /usr/bin/install -d \"$@\"\n";

fn write_script(path: &Path, text: &str) -> Result<()> {
    std::fs::write(path, text)?;
    Ok(std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755))?)
}

/// A scratch root with a dpkg database.
struct Host(Scratch);

impl Host {
    fn new(name: &str) -> Result<Host> {
        let host = Host(Scratch::new(name)?);
        for dir in ["bin", "root/run/systemd/system", "root/var/lib/dpkg/updates", "root/var/lib/dpkg/info"] {
            std::fs::create_dir_all(host.path(dir))?;
        }
        std::fs::write(host.path("root/var/lib/dpkg/status"), "")?;
        let succeeds = "#!/bin/sh\n";
        for (name, text) in [("systemctl", SYSTEMCTL), ("journalctl", JOURNALCTL), ("getent", succeeds), ("install", INSTALL)] {
            write_script(&host.path("bin").join(name), text)?;
        }
        Ok(host)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn run(&self, command: &mut Command) -> Result<()> {
        self.output(command).map(drop)
    }

    fn output(&self, command: &mut Command) -> Result<String> {
        let path = format!("{}:{}", self.path("bin").display(), std::env::var("PATH")?);
        let output = command.env("PATH", path).env("MOCK", self.0.path()).output().with_context(|| format!("running {command:?}"))?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success() && !errors.contains("unexpected"), "{command:?}: {errors}");
        Ok(String::from_utf8(output.stdout)?)
    }

    fn systemctl(&self, verb: &str) -> Result<()> {
        self.run(Command::new(self.path("bin/systemctl")).arg(verb))
    }

    fn dpkg(&self) -> Command {
        let mut dpkg = Command::new("dpkg");
        dpkg.arg(format!("--root={}", self.path("root").display())).arg(format!("--log={}", self.path("dpkg.log").display()));
        dpkg.args(["--force-script-chrootless", "--force-not-root", "--force-bad-path"]);
        dpkg
    }

    /// Builds and installs a package. Version 1 has the released `prerm`; later ones have today's scripts.
    fn install(&self, version: u32) -> Result<()> {
        let (tree, package) = (self.path(&format!("tree-{version}")), self.path(&format!("{version}.deb")));
        let control = tree.join("DEBIAN");
        std::fs::create_dir_all(&control)?;
        std::fs::set_permissions(&control, std::fs::Permissions::from_mode(0o755))?;
        let fields = format!("Package: meridian\nVersion: {version}\nArchitecture: all\nMaintainer: test\nDescription: test\n");
        std::fs::write(control.join("control"), fields)?;
        std::fs::write(tree.join("version"), version.to_string())?;
        if version == 1 {
            write_script(&control.join("prerm"), RELEASED_PRERM)?;
        } else {
            let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/package.d");
            for name in ["preinst", "postinst", "prerm", "postrm"] {
                write_script(&control.join(name), &std::fs::read_to_string(scripts.join(name))?)?;
            }
        }
        self.run(Command::new("dpkg-deb").args(["--build", "--root-owner-group"]).arg(&tree).arg(&package))?;
        self.run(self.dpkg().arg("--install").arg(&package))
    }

    /// The version of the running node.
    fn running(&self) -> Option<u32> {
        std::fs::read_to_string(self.path("running")).ok()?.parse().ok()
    }
}

#[test]
fn an_upgrade_restarts_a_running_node_and_leaves_a_stopped_one() -> Result<()> {
    let histories: [(&[&str], Option<u32>); 6] = [
        (&["enable", "start"], Some(3)),
        (&["start"], Some(3)),
        (&["enable", "start", "stop"], None),
        (&["start", "stop"], None),
        (&["enable"], None),
        (&[], None),
    ];
    for from in [1, 2] {
        for (verbs, expected) in histories {
            let host = Host::new("package-upgrade")?;
            host.install(from)?;
            verbs.iter().try_for_each(|verb| host.systemctl(verb))?;
            host.install(3)?;
            ensure!(host.running() == expected, "from version {from} after {verbs:?}: {:?} runs", host.running());
            host.systemctl("stop")?;
            host.install(4)?;
            ensure!(host.running().is_none(), "from version {from} after {verbs:?}: a later upgrade started the node");
        }
    }
    Ok(())
}

#[test]
fn installing_starts_no_node_and_removing_stops_it() -> Result<()> {
    let host = Host::new("package-remove")?;
    host.install(2)?;
    ensure!(host.running().is_none());
    host.systemctl("start")?;
    host.run(host.dpkg().args(["--remove", "meridian"]))?;
    ensure!(host.running().is_none());
    Ok(())
}

#[test]
fn policy_rc_d_can_forbid_restarting_and_stopping() -> Result<()> {
    let host = Host::new("package-policy")?;
    host.install(2)?;
    host.systemctl("start")?;
    std::fs::create_dir_all(host.path("root/usr/sbin"))?;
    write_script(&host.path("root/usr/sbin/policy-rc.d"), "#!/bin/sh\nexit 101\n")?;
    host.install(3)?;
    host.run(host.dpkg().args(["--remove", "meridian"]))?;
    assert_eq!(host.running(), Some(2));
    Ok(())
}

#[test]
fn the_targets_of_symbolic_links_keep_their_modes() -> Result<()> {
    for link in ["root/etc/meridian/certs", "root/etc/meridian", "root/var/lib/meridian"] {
        let host = Host::new("package-links")?;
        let (link, target) = (host.path(link), host.path("elsewhere"));
        std::fs::create_dir_all(link.parent().context("a parent")?)?;
        std::fs::create_dir(&target)?;
        std::fs::set_permissions(&target, std::fs::Permissions::from_mode(0o755))?;
        std::os::unix::fs::symlink(&target, &link)?;
        host.install(2)?;
        host.install(3)?;
        assert_eq!(target.metadata()?.permissions().mode() & 0o777, 0o755, "{}", link.display());
    }
    Ok(())
}

#[test]
fn a_purge_keeps_data_and_keys_and_says_so() -> Result<()> {
    let host = Host::new("package-purge")?;
    host.install(2)?;
    let files = ["root/var/lib/meridian/CURRENT", "root/etc/meridian/certs/ca.key"].map(|name| host.path(name));
    files.iter().try_for_each(|file| std::fs::write(file, ""))?;
    let said = host.output(host.dpkg().args(["--purge", "meridian"]))?;
    ensure!(said.contains("kept /var/lib/meridian") && said.contains("ca.key"), "{said}");
    ensure!(files.iter().all(|file| file.exists()));
    Ok(())
}
