//! Concurrent deliveries from one outbox.

use kvs_collections::register::{Condition, RegisterCommand};
use kvs_core::entity::LocalEntities;
use kvs_core::{RowKind, Store};
use kvs_feed::FeedCommand;
use kvs_sort::board::{BoardCommand, Cycle, Period, Rules};

use super::*;
use crate::protocol::KeyCommand;

const BOARD: &[u8] = b"cup";

async fn deliver_with(sender: &dyn Sender) {
    let board = DataType::named("board").unwrap();
    deliver(sender, &BOARD.into(), board, &CallOptions::default(), false).await.unwrap();
}

/// Lets another caller empty the outbox before each command on the feed.
struct Overtaken<'a>(LocalSender<'a>);

#[async_trait]
impl Sender for Overtaken<'_> {
    async fn send(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer, Failure> {
        if **name != *BOARD {
            deliver_with(&self.0).await;
        }
        self.0.send(name, command, options).await
    }
}

#[tokio::test]
async fn an_overtaken_caller_does_not_repeat_an_entry_whose_id_the_feed_has_lost() {
    let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    let (env, options) = (Env::system(), CallOptions::default());
    let (sender, data_type) = (LocalSender(&store, &env), DataType::named("board").unwrap());
    let declare = BoardCommand::Declare { rules: Rules::default().periods([Cycle::Season]) };
    let close = || BoardCommand::CloseSeason { period: Period::SEASON };
    for command in [declare, close(), close()] {
        sender.send(&BOARD.into(), Command::Board(command), &options).await.unwrap();
    }

    // As after a move, the feed has the first closing without its command id, and the board has no receipt.
    let outbox = advance(&sender, &BOARD.into(), data_type, None, &options).await.unwrap();
    let first = outbox.next.unwrap();
    let feed = feed_of(BOARD, &first);
    sender.send(&feed, Command::deliver(BOARD, &first), &options).await.unwrap();

    deliver_with(&Overtaken(LocalSender(&store, &env))).await;
    let len = sender.send(&feed, Command::Feed(FeedCommand::Len), &options).await.unwrap();
    assert_eq!(len.take::<u64>().unwrap(), 2);
}

#[tokio::test]
async fn a_copied_board_delivers_nothing_until_the_move_has_deleted_its_original() {
    let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    let (env, database) = (Env::system(), Database::new(1).unwrap());
    let run = async |name: &[u8], command| {
        LocalSender(&store, &env)
            .send(&name.into(), command, &CallOptions::default())
            .await
            .unwrap()
    };
    let settings = RedisSettings { database, phase: MovePhase::Moving, notifications: 0 };
    let (value, condition) = (Bytes(settings.encode().unwrap().0), Condition::Always);
    let set = RegisterCommand::Set { value, condition, returning: false };
    run(RedisSettings::NAME, Command::Register(set)).await;
    let copy: Arc<[u8]> = database.qualify(BOARD).into();
    for name in [BOARD, &copy] {
        let rules = Rules::default().periods([Cycle::Season]);
        run(name, Command::Board(BoardCommand::Declare { rules })).await;
        run(name, Command::Board(BoardCommand::CloseSeason { period: Period::SEASON })).await;
    }

    let (courier, board) = (Courier::default(), DataType::named("board").unwrap());
    assert!(courier.visit(&store, &copy, board, &env).await.unwrap_err().is_retryable());
    run(BOARD, Command::Key(KeyCommand::Delete)).await;
    courier.visit(&store, &copy, board, &env).await.unwrap();
    let len = run(&database.qualify(b"cup/closings"), Command::Feed(FeedCommand::Len)).await;
    assert_eq!(len.take::<u64>().unwrap(), 1);
}
