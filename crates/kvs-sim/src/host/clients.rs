//! The clients of one node: those that work during the faults, and those that read at the end.

use futures_util::future::join3;
use kvs_core::env::Background;

use super::Process;
use crate::backup::Operator;
use crate::boards::BoardClient;
use crate::client::Client;
use crate::entities::EntityClient;
use crate::world::ROUNDS;

impl Process<'_> {
    /// Starts the clients that work during the faults. `generation` counts how often earlier ones have hung up.
    pub(super) fn start_clients(&self, generation: usize) -> Vec<Background> {
        let (scenario, mut clients) = (&self.world.scenario, Vec::new());
        if scenario.only.is_some_and(|only| only != self.index) {
            return clients;
        }
        for number in (generation * scenario.clients..).take(scenario.clients) {
            clients.push(Background::run(self.record_client(number).work()));
            if !scenario.once {
                clients.push(Background::run(self.entity_client(&number.to_string()).work()));
            }
        }
        let name = format!("worker {generation}");
        clients.extend(self.board_client(&name).map(|client| Background::run(client.work())));
        clients.push(Background::run(self.world.workloads.clone().work(self.context.named(&name))));
        clients
    }

    /// Runs this node's part of a final read round.
    pub(super) async fn read(&self, round: u64) {
        let name = format!("reader {round}");
        let boards = async {
            match self.board_client(&name) {
                Some(reader) if round == ROUNDS => reader.read_all().await,
                Some(reader) => reader.retry_unknown().await,
                None => {}
            }
        };
        let workloads = self.world.workloads.finish(&self.context, round);
        join3(self.record_client(usize::MAX).read_all(round), boards, workloads).await;
        let reader = self.entity_client(&name);
        if round == 1 {
            reader.retry_unknown().await;
        }
        reader.read_all(round).await;
        if round == ROUNDS {
            reader.read_copies().await;
            self.world.operations.check(&self.context).await;
        }
    }

    pub(super) fn backup_operator(&self) -> Operator<'_> {
        Operator {
            world: self.world.clone(),
            machine: self.machine.clone(),
            node: self.node,
            client: self.record_client(usize::MAX - 1),
            entities: self.entity_client("operator"),
        }
    }

    pub(super) fn entity_client(&self, name: &str) -> EntityClient {
        let (entities, env) = (self.context.entities.clone(), self.context.env.clone());
        EntityClient::new(self.world, entities, env, self.index, &self.qualified(name))
    }

    fn record_client(&self, number: usize) -> Client {
        Client::new(self.world, self.node.ring().clone(), self.index, self.start, number)
    }

    fn board_client(&self, name: &str) -> Option<BoardClient> {
        BoardClient::new(self.world, &self.context.entities, self.index, &self.qualified(name))
    }

    fn qualified(&self, name: &str) -> String {
        format!("{name} of node {} start {}", self.index, self.start)
    }
}
