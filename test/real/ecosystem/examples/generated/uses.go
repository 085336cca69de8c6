// Uses the client that generated-client.ts has generated, through its typed calls only.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

func must[Value any](value Value, err error) Value {
	if err != nil {
		panic(err)
	}
	return value
}

func equal[Value comparable](got, wanted Value) {
	if got != wanted {
		panic(fmt.Sprintf("got %v, wanted %v", got, wanted))
	}
}

func main() {
	ctx, url := context.Background(), os.Getenv("ROTUNDA_URL")
	db := must(NewClientWithResponses(url))
	options := &PutValueParams{Replace: new(true), W: new("all"), Ttl: new("3600")}
	put := must(db.PutValueWithBodyWithResponse(ctx, "carts", "alice", options, "text/plain", strings.NewReader("milk")))
	read := must(db.GetValueWithResponse(ctx, "carts", "alice", nil))
	equal(put.Headers204.RotundaExpires.After(time.Now()), true)
	equal(*put.Headers204.RotundaApi, "1")
	equal(string(read.Body), "milk")
	siblings(ctx, db)
	documents(ctx, db)
	changes(ctx, db)
	locks(ctx, db)
	transactions(ctx, db)
	equal(len(must(db.GetClusterWithResponse(ctx, nil)).JSON200.Members), 1)
}

func siblings(ctx context.Context, db *ClientWithResponses) {
	const key = "a/b ü?+%"
	// The values are no JSON, whatever their type says.
	put := func(value string, seen *string) *PutValueResponse {
		options := &PutValueParams{RotundaContext: seen}
		return must(db.PutValueWithBodyWithResponse(ctx, "lists", key, options, "application/json", strings.NewReader(value)))
	}
	get := func() *GetValueResponse {
		return must(db.GetValueWithResponse(ctx, "lists", key, &GetValueParams{R: new("1")}))
	}
	put("milk", nil)
	put("\xff", nil)
	conflict, values := get().JSON300, []string{}
	for _, version := range conflict.Versions {
		values = append(values, string(*version.Value))
	}
	slices.Sort(values)
	put(strings.Join(values, " "), &conflict.Context)
	equal(string(get().Body), "milk \xff")
	equal(put("", new("bad")).JSON400.Error.Code, "BAD_CONTEXT")

	page := must(db.ListKeysWithResponse(ctx, "lists", &ListKeysParams{Prefix: new(key), Values: new(true)})).JSON200
	equal(must(page.Keys[0].AsKeysKeys0()), key)
	equal(string(*must((*page.Entries)[0].AsVersions()).Versions[0].Value), "milk \xff")
	equal(must(db.DeleteValueWithResponse(ctx, "lists", key, nil)).StatusCode(), 204)
	equal(get().JSON404.Error.Code, "NOT_FOUND")
}

func documents(ctx context.Context, db *ClientWithResponses) {
	options := &PatchValueParams{RotundaOperation: new("once"), Return: new(PatchValueParamsReturn("body"))}
	for range 2 {
		changed := must(db.PatchValueWithResponse(ctx, "shop", "k", options, Change{Increment: &map[string]any{"n": 2}}))
		equal(string(changed.Body), `{"n":2}`)
	}
}

// generated-client.ts compares what these store.
func changes(ctx context.Context, db *ClientWithResponses) {
	var calls []struct {
		Change map[string]*map[string]any
		Ttl    *string
	}
	equal(json.Unmarshal(must(os.ReadFile("changes.json")), &calls), nil)
	for at, call := range calls {
		given := call.Change
		change := Change{
			ReplaceAll: given["replaceAll"], Update: given["update"], Replace: given["replace"],
			Set: given["set"], Increment: given["increment"], Remove: given["remove"], Add: given["add"],
		}
		options := &PatchValueParams{Ttl: call.Ttl}
		equal(must(db.PatchValueWithResponse(ctx, "changes", fmt.Sprint(at), options, change)).StatusCode(), 204)
	}
}

func locks(ctx context.Context, db *ClientWithResponses) {
	grant := must(db.AcquireLockWithResponse(ctx, "jobs", "k", &AcquireLockParams{Ttl: new(600.5)})).JSON200
	equal(grant.Version > 1<<32, true)
	equal(must(db.AcquireLockWithResponse(ctx, "jobs", "k", nil)).JSON409.Error.Code, "LOCK_HELD")
	equal(must(db.RenewLockWithResponse(ctx, "jobs", "k", &RenewLockParams{Lease: grant.Lease})).JSON200.Version, grant.Version)
	equal(must(db.ReleaseLockWithResponse(ctx, "jobs", "k", &ReleaseLockParams{Lease: grant.Lease})).StatusCode(), 204)
	equal(*must(db.IncrementAtomicWithResponse(ctx, "hits", "k", &IncrementAtomicParams{Increment: 1 << 40})).JSON200, 1<<40)
}

func transactions(ctx context.Context, db *ClientWithResponses) {
	bucket, key := new("users"), new("ann")
	create := Transaction{
		Checks: &[]TransactionCheck{{Bucket: bucket, Key: key, Version: nil}},
		Writes: &[]TransactionWrite{{Bucket: bucket, Key: key, Value: new([]byte{0, 255})}},
	}
	written := *must(db.RunTransactionWithResponse(ctx, nil, create)).JSON200.Written
	failed := *must(db.RunTransactionWithResponse(ctx, nil, create)).JSON412.Error.Failed
	equal(*failed[0].Key, "ann")
	reads := Transaction{Reads: &[]TransactionKey{{Bucket: bucket, Key: key}}}
	read := (*must(db.RunTransactionWithResponse(ctx, nil, reads)).JSON200.Values)[0]
	equal(*read.Version, written[0].Version)
	equal(string(*read.Value), "\x00\xff")
}
