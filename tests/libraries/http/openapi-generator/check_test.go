// Checks what the guide says about generated Go. The arguments are a dead node, two live ones, and a proxy with faults.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"net/http"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"shop/kvs"
)

var ctx = context.Background()

func connect(nodes []string, timeout time.Duration) *kvs.APIClient {
	config := kvs.NewConfiguration()
	config.HTTPClient = &http.Client{Transport: &Failover{Nodes: nodes, Timeout: timeout}}
	return kvs.NewAPIClient(config)
}

func expect(t *testing.T, found, expected any) {
	t.Helper()
	if !reflect.DeepEqual(found, expected) {
		t.Errorf("found %#v, expected %#v", found, expected)
	}
}

func TestScoresAndDataAreExact(t *testing.T) {
	boards := connect(flag.Args()[:3], time.Minute).BoardsAPI
	columns := []kvs.DeclaredColumn{{Name: "a", Type: kvs.BOARDCOLUMNTYPE_I64}, {Name: "b", Type: kvs.BOARDCOLUMNTYPE_F64}}
	must(boards.DeclareBoard(ctx, "go/exact").BoardDeclaration(kvs.BoardDeclaration{Columns: columns}).Execute())
	submit := kvs.Submit{Mode: kvs.SUBMITMODE_SET, Score: []any{int64(math.MaxInt64), 0.1}, Data: []int{255}}
	must(boards.SubmitScore(ctx, "go/exact", "Zoë").Submit(submit).Execute())

	entry := must(boards.GetBoardTop(ctx, "go/exact").Limit(1).Execute()).Entries[0]
	expect(t, *entry.Score[0].ExactNumber.Int64, int64(math.MaxInt64))
	expect(t, *entry.Score[1].Float64, 0.1)
	expect(t, []any{entry.Member, entry.Data}, []any{"Zoë", []any{255.0}})
	entry = must(boards.GetBoardTop(ctx, "go/exact").Strings(true).Execute()).Entries[0]
	expect(t, *entry.Score[0].ExactNumber.String, "9223372036854775807")
}

func TestStepsAndTheirErrors(t *testing.T) {
	client := connect(flag.Args()[:3], time.Minute)
	run := func(steps ...kvs.TransactionStep) (*kvs.TransactionResults, *http.Response, error) {
		return client.TransactionsAPI.RunTransaction(ctx).TransactionRequest(kvs.TransactionRequest{Steps: steps}).Execute()
	}
	var seven any = 7
	check := kvs.TransactionStep{Check: &kvs.CheckStep{Key: "go/n", Equals: &kvs.ExpectedValue{Any: &seven}}}

	var refusal *kvs.GenericOpenAPIError
	if _, _, err := run(check); !errors.As(err, &refusal) {
		t.Fatal(err)
	}
	expect(t, refusal.Model().(kvs.ErrorResponse).Code, kvs.ERRORCODE_CONDITION_FAILED)

	results := must(run(
		kvs.TransactionStep{Set: &kvs.SetStep{Key: "go/n", Value: "7"}},
		check,
		kvs.TransactionStep{Get: &kvs.StepTarget{Key: "go/n"}},
		kvs.TransactionStep{PutEntry: &kvs.PutEntryStep{Key: "go/feed", Value: "goal"}},
		kvs.TransactionStep{Submit: &kvs.SubmitStep{Key: "go/xp", Member: "bob", Mode: kvs.SUBMITMODE_SET, Score: 1<<53 + 3}},
	)).Results
	expect(t, results[:2], []*kvs.StepResult{nil, nil})
	expect(t, []any{results[2].Value, results[3].GetEid()}, []any{"7", int64(1)})
	expect(t, *results[4].Score[0].ExactNumber.Int64, int64(1<<53+3))
	expect(t, len(must(client.RingAPI.GetRing(ctx).Execute()).Members), 3)
}

func TestAWriteThatTimesOutCanBeRepeatedWithItsKey(t *testing.T) {
	steps := []kvs.TransactionStep{{Increment: &kvs.IncrementStep{Key: "go/once", By: 1}}}
	request := func(client *kvs.APIClient) kvs.ApiRunTransactionRequest {
		return client.TransactionsAPI.RunTransaction(ctx).TransactionRequest(kvs.TransactionRequest{Steps: steps})
	}
	var unknown *UnknownOutcome
	if _, _, err := request(connect(flag.Args()[:1], 100*time.Millisecond)).Execute(); !errors.As(err, &unknown) {
		t.Fatal(err)
	}
	for range 2 {
		repeated := request(connect(flag.Args()[:3], time.Minute)).IdempotencyKey(unknown.IdempotencyKey)
		expect(t, must(repeated.Execute()).Results[0].GetSum(), int64(1))
	}
}

func TestFaultsGiveTheOutcomesOfTheSharedCases(t *testing.T) {
	faulty := connect([]string{flag.Arg(0), flag.Arg(3)}, time.Minute).TransactionsAPI
	direct := connect(flag.Args()[1:3], time.Minute).TransactionsAPI
	lines, err := os.ReadFile("outcomes.tsv")
	expect(t, err, nil)
	for n, line := range strings.Split(string(lines), "\n") {
		expected, faults, _ := strings.Cut(line, "\t")
		step := kvs.TransactionStep{Increment: &kvs.IncrementStep{Key: fmt.Sprint("go/case/", n), By: 1}}
		pay := kvs.TransactionRequest{Steps: []kvs.TransactionStep{step}}
		paid, _, err := faulty.RunTransaction(ctx).TransactionRequest(pay).Execute()
		outcome := "applied"
		var unknown *UnknownOutcome
		if errors.As(err, &unknown) {
			outcome = "unknown"
			paid = must(direct.RunTransaction(ctx).TransactionRequest(pay).IdempotencyKey(unknown.IdempotencyKey).Execute())
		} else if err != nil {
			outcome = "not_applied"
		}
		if outcome != expected || outcome != "not_applied" && paid.Results[0].GetSum() != 1 {
			t.Errorf("%s: found %s, expected %s: %v, %v", faults, outcome, expected, paid, err)
		}
	}
}
