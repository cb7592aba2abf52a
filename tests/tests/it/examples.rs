//! The examples of the README and the manual, typed into a shell on a terminal.
//!
//! [`markdown`] describes what is extracted from a page and the comments by which a page prepares or skips a command.
//! With `UPDATE=1`, output that differs from the page's is written into the page. So `?` asks for a new command's output.

mod everyday;
mod guides;
mod markdown;
mod output;
mod session;
mod terminal;

mod examples_suite {
    mod pages;
}

use self::{markdown::Step, session::Session};

/// Runs every example of a page on a market of its own, and leaves that running for further checks.
fn run_page(page: &str) -> Session {
    let mut session = Session::start_in(&markdown::read(page).unwrap().setting);
    run_in(&mut session, page);
    session
}

/// Runs every example of a page, those of the devnet's buyer through a context. It needs root.
///
/// The output is not compared: a page shows that of a local node.
pub(crate) fn run_through_context(page: &str) {
    let markdown::Page { setting, steps } = markdown::read(page).unwrap();
    let mut session = Session::through_context(&setting);
    for step in &steps {
        run_step(&mut session, page, step);
    }
    session.finish();
}

fn run_in(session: &mut Session, page: &str) {
    let mut differences = Vec::new();
    for step in &markdown::read(page).unwrap().steps {
        run_step(session, page, step);
        let screen = session.as_read();
        let has_run = matches!(step.action, markdown::Action::Type { .. });
        let Some(line) = output::missing(&step.shown.output, &screen).filter(|_| has_run) else { continue };
        if std::env::var_os("UPDATE").is_some() {
            markdown::rewrite(page, &step.shown, &screen).unwrap();
            println!("rewritten, because it did not print `{line}`");
        } else {
            differences
                .push(format!("{page}:{}: the page shows `{line}`, but the output is:\n{screen}", step.line));
        }
    }
    assert!(differences.is_empty(), "{}\nUPDATE=1 rewrites the page", differences.join("\n"));
}

fn run_step(session: &mut Session, page: &str, step: &Step) {
    if let Err(error) = session.run(&step.action) {
        panic!("{page}:{}: {error:#}\n\n{}", step.line, session.logs());
    }
}

#[test]
fn readme_runs_as_typed() {
    run_page("README.md").finish();
}
