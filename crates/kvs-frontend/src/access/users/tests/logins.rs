//! Logins, and the limits on guessing. The clock is paused, so it measures only the delays that the node imposes.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::join_all;
use tokio::time::{Instant, advance};

use super::super::guesses::BUDGET;
use super::super::refusals::{ACL_LOG_ENTRIES_MAX, Context, Reason, Refusal};
use super::*;

const GUESSER: &str = "192.0.2.1";
const OTHER: &str = "192.0.2.2";

fn users_with(rules: &str) -> Users {
    let users = Users::from(Passwords::default());
    for name in ["app", "ops"] {
        users.set_for_test(name, rules);
    }
    users
}

fn refusal(user: &str) -> Refusal {
    Refusal {
        reason: Reason::Auth,
        context: Context::TopLevel,
        object: "AUTH".to_owned(),
        user: user.to_owned(),
        from: None,
        client_info: String::new(),
    }
}

async fn log_in(users: &Users, from: &str, name: &str, password: &str) -> Result<(), LoginError> {
    let credentials = Credentials { name: name.into(), password: password.into() };
    users.log_in(from.parse().unwrap(), &credentials, refusal).await.map(drop)
}

fn is_accepted_at_once(users: &Users, from: &str, name: &str) -> bool {
    log_in(users, from, name, "pw").now_or_never() == Some(Ok(()))
}

#[tokio::test(start_paused = true)]
async fn more_connections_or_addresses_do_not_multiply_the_guesses() {
    let one_network: fn(u32) -> String = |n| format!("2001:db8::{n}");
    let many_addresses: fn(u32) -> String = |n| format!("192.0.2.{n}");
    for (address, count, seconds) in
        [(one_network, 20, 10), (many_addresses, 200, 5), (one_network, 200, 20)]
    {
        let (users, began) = (&users_with("on >pw"), Instant::now());
        let guesses =
            (0..count).map(|n| async move { log_in(users, &address(n), "app", "guess").await });
        assert!(join_all(guesses).await.iter().all(|it| *it == Err(LoginError::WrongPassword)));
        assert_eq!(began.elapsed().as_secs(), seconds);
    }
}

#[tokio::test(start_paused = true)]
async fn a_guesser_who_hangs_up_runs_out_of_guesses_and_locks_nobody_else_out() {
    let users = users_with("on >pw >unused");
    let guess = || assert!(log_in(&users, GUESSER, "app", "guess").now_or_never().is_none());
    (1..BUDGET).for_each(|_| guess());
    assert!(is_accepted_at_once(&users, GUESSER, "app"));
    guess();
    assert!(log_in(&users, GUESSER, "app", "unused").now_or_never().is_none());
    for (from, name) in [(GUESSER, "app"), (GUESSER, "ops"), (OTHER, "app")] {
        assert!(is_accepted_at_once(&users, from, name), "{name} at {from}");
    }
    assert_eq!(log_in(&users, GUESSER, "app", "unused").await, Err(LoginError::TooManyGuesses));
    assert_eq!(log_in(&users, GUESSER, "app", "unused").await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_slow_hash_is_computed_until_its_password_has_matched() {
    let users = users_with(&format!("on #{SALTED_PW}"));
    assert_eq!(log_in(&users, OTHER, "app", "guess").await, Err(LoginError::WrongPassword));
    assert!(users.authenticate(b"app", b"pw").is_none());
    assert_eq!(log_in(&users, OTHER, "app", "pw").await, Ok(()));

    // The cache outlives a change that another node has made, but not the password.
    users.set_list(Some(UserList::decode(&users.list().encode().unwrap()).unwrap()));
    assert!(
        users.authenticate(b"app", b"pw").is_some() && users.authenticate(b"app", b"p").is_none()
    );
    users.set_for_test("app", "<pw");
    assert_eq!(log_in(&users, OTHER, "app", "pw").await, Err(LoginError::WrongPassword));
}

#[tokio::test(start_paused = true)]
async fn equal_refusals_share_an_entry_for_a_minute() {
    let users = users_with("on >pw");
    let entries = || {
        let entries = users.refusals().newest(usize::MAX).into_iter();
        Vec::from_iter(entries.map(|entry| format!("{} {}", entry.refusal.user, entry.count)))
    };
    for name in ["app", "a-mistyped-password", "app"] {
        log_in(&users, OTHER, name, "guess").await.unwrap_err();
    }
    advance(Duration::from_secs(61)).await;
    users.refusals().add(refusal("app"));
    assert_eq!(entries(), ["app 1", "app 2", "(unknown) 1"]);
    // Requests without a user don't displace the other entries.
    for n in 0..200 {
        users.refusals().add(Refusal { object: n.to_string(), ..refusal("(none)") });
    }
    assert_eq!(entries(), ["(none) 200", "app 1", "app 2", "(unknown) 1"]);
    (0..200).for_each(|n| users.refusals().add(refusal(&n.to_string())));
    assert_eq!((entries().len(), entries()[0].as_str()), (ACL_LOG_ENTRIES_MAX, "199 1"));
}
