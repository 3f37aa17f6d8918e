import java.io.IOException;
import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.*;
import kvs.*;
import kvs.api.*;
import kvs.model.*;

/** Checks what the guide says about generated Java. The arguments are a dead node, two live ones, and a proxy with faults. */
class Check {
  public static void main(String[] nodes) throws ApiException, IOException {
    var client = Shop.connect(List.of(nodes).subList(0, 3), Duration.ofMinutes(1));
    scoresAndDataAreExact(new BoardsApi(client));
    stepsAndTheirErrors(new TransactionsApi(client));
    aWriteThatTimesOutCanBeRepeatedWithItsKey(Shop.connect(List.of(nodes[0]), Duration.ofMillis(100)), client);
    faultsGiveTheOutcomesOfTheSharedCases(Shop.connect(List.of(nodes[0], nodes[3]), Duration.ofMinutes(1)), client);
    expect(new RingApi(client).getRing().getMembers().size(), 3);
  }

  static void expect(Object found, Object expected) {
    assert Objects.equals(found, expected) : "found " + found + ", expected " + expected;
  }

  static void scoresAndDataAreExact(BoardsApi boards) throws ApiException {
    var rules = new BoardDeclaration()
        .addColumnsItem(new DeclaredColumn().name("a").type(BoardColumnType.I64))
        .addColumnsItem(new DeclaredColumn().name("b").type(BoardColumnType.F64));
    boards.declareBoard("java/exact", rules, null, null);
    var submit = new Submit().mode(SubmitMode.SET).score(List.of(Long.MAX_VALUE, 0.1)).data(List.of(255));
    boards.submitScore("java/exact", "Zoë", submit, null, null, null, null, null);

    for (boolean strings : List.of(false, true)) {
      var entry = boards.getBoardTop("java/exact", 1L, null, null, strings, null, null, null).getEntries().get(0);
      expect(entry.getScore().get(0).getActualInstance(), new BigDecimal(Long.MAX_VALUE));
      expect(entry.getScore().get(1).getActualInstance(), new BigDecimal("0.1"));
      expect(List.of(entry.getMember(), entry.getData()), List.of("Zoë", List.of(255)));
    }
  }

  static void stepsAndTheirErrors(TransactionsApi transactions) throws ApiException {
    var check = new TransactionStep().check(new CheckStep().key("java/n").equals(new ExpectedValue(7)));
    try {
      transactions.runTransaction(new TransactionRequest().addStepsItem(check), null, null);
      throw new AssertionError("the check has passed");
    } catch (ApiException refusal) {
      assert refusal.getResponseBody().contains("condition_failed") : refusal;
    }

    var steps = List.of(
        new TransactionStep().set(new SetStep().key("java/n").value("7")),
        check,
        new TransactionStep().get(new StepTarget().key("java/n")),
        new TransactionStep().putEntry(new PutEntryStep().key("java/feed").value("goal")),
        new TransactionStep().submit(new SubmitStep().key("java/xp").member("bob").mode(SubmitMode.SET).score(5)));
    var results = transactions.runTransaction(new TransactionRequest().steps(steps), null, null).getResults();
    expect(results.subList(0, 2), Arrays.asList(null, null));
    expect(List.of(results.get(2).getValue(), results.get(3).getEid(), results.get(4).getRank()), List.of("7", 1L, 2L));
  }

  static void aWriteThatTimesOutCanBeRepeatedWithItsKey(ApiClient dead, ApiClient live) throws ApiException {
    var request = new TransactionRequest().addStepsItem(new TransactionStep().increment(new IncrementStep().key("java/once").by(1L)));
    try {
      new TransactionsApi(dead).runTransaction(request, null, null);
      throw new AssertionError("a dead node has responded");
    } catch (ApiException failure) {
      String key = ((Failover.UnknownOutcome) failure.getCause()).idempotencyKey;
      for (int i = 0; i < 2; i++) {
        expect(new TransactionsApi(live).runTransaction(request, null, key).getResults().get(0).getSum(), 1L);
      }
    }
  }

  static void faultsGiveTheOutcomesOfTheSharedCases(ApiClient faulty, ApiClient direct) throws ApiException, IOException {
    var lines = Files.readAllLines(Path.of("outcomes.tsv"));
    for (int n = 0; n < lines.size(); n++) {
      var pay = new TransactionRequest().addStepsItem(new TransactionStep().increment(new IncrementStep().key("java/case/" + n).by(1L)));
      String outcome = "applied";
      try {
        expect(new TransactionsApi(faulty).runTransaction(pay, null, null).getResults().get(0).getSum(), 1L);
      } catch (ApiException failure) {
        outcome = "not_applied";
        if (failure.getCause() instanceof Failover.UnknownOutcome unknown) {
          outcome = "unknown";
          expect(new TransactionsApi(direct).runTransaction(pay, null, unknown.idempotencyKey).getResults().get(0).getSum(), 1L);
        }
      }
      assert lines.get(n).startsWith(outcome) : "found " + outcome + ", expected " + lines.get(n);
    }
  }
}
