// Judges a history of atomic keys with Porcupine (https://github.com/anishathalye/porcupine).
//
//	porcupine HISTORY DIRECTORY
//
// HISTORY has one call a line, as test/real/linearizability/calls.ts describes it. One line of JSON is printed: the keys
// that are not linearizable, and those for which the search ran out of time. DIRECTORY gets a picture of each illegal one.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"
)

const timeForKey = 30 * time.Second

type verdict struct {
	Keys      int      `json:"keys"`
	Illegal   []string `json:"illegal"`
	Undecided []string `json:"undecided"`
}

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: porcupine HISTORY DIRECTORY")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(historyFile, directory string) error {
	histories, err := read(historyFile)
	if err != nil {
		return err
	}
	found := verdict{Keys: len(histories), Illegal: []string{}, Undecided: []string{}}
	for key, history := range histories {
		switch porcupine.CheckOperationsTimeout(model, history, timeForKey) {
		case porcupine.Unknown:
			found.Undecided = append(found.Undecided, key)
		case porcupine.Illegal:
			found.Illegal = append(found.Illegal, key)
			_, info := porcupine.CheckOperationsVerbose(model, history, timeForKey)
			if err := porcupine.VisualizePath(model, info, filepath.Join(directory, key+".html")); err != nil {
				return err
			}
		}
	}
	sort.Strings(found.Illegal)
	sort.Strings(found.Undecided)
	return json.NewEncoder(os.Stdout).Encode(found)
}

// read returns the history of each key. Keys are independent, so each is judged alone.
func read(path string) (map[string][]porcupine.Operation, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	histories := map[string][]porcupine.Operation{}
	decoder := json.NewDecoder(file)
	decoder.DisallowUnknownFields()
	var last int64
	for {
		var one call
		if err := decoder.Decode(&one); err == io.EOF {
			break
		} else if err != nil {
			return nil, err
		}
		if one.ReturnedUs > last {
			last = one.ReturnedUs
		}
		operation := porcupine.Operation{ClientId: one.Client, Input: one, Call: one.CalledUs, Return: one.ReturnedUs}
		if one.Outcome == "unknown" {
			operation.Return = math.MaxInt64
		}
		histories[one.Key] = append(histories[one.Key], operation)
	}
	for key := range histories {
		end := porcupine.Operation{Input: call{Kind: "end"}, Call: last + 1, Return: last + 2}
		histories[key] = append(histories[key], end)
	}
	return histories, nil
}
