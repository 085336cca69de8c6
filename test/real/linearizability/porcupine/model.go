package main

import (
	"fmt"

	"github.com/anishathalye/porcupine"
)

// shown is a value with its version. No write uses 0, which stands for a missing key.
type shown struct {
	Value   int64 `json:"value"`
	Version int64 `json:"version"`
}

type call struct {
	Client     int    `json:"client"`
	Node       string `json:"node"`
	Key        string `json:"key"`
	Kind       string `json:"kind"`
	Expects    shown  `json:"expects"`
	Value      int64  `json:"value"`
	Outcome    string `json:"outcome"`
	Shown      shown  `json:"shown"`
	CalledUs   int64  `json:"calledUs"`
	ReturnedUs int64  `json:"returnedUs"`
}

// register is one atomic key, served by one process that never fails. The value of a lock is its holder's lease.
type register struct {
	value int64
	// The highest version that any client was told.
	version int64
	// The last write got no answer, so its version is not known yet.
	unseen bool
	// After the last answer of the history. Writes without an answer that never took effect go here.
	ended bool
}

var model = porcupine.Model{
	Init: func() interface{} { return register{} },
	Step: func(state, input, _ interface{}) (bool, interface{}) { return state.(register).step(input.(call)) },
	DescribeOperation: func(input, _ interface{}) string {
		c := input.(call)
		return fmt.Sprintf("%s: %s %d if %v: %s %v", c.Node, c.Kind, c.Value, c.Expects, c.Outcome, c.Shown)
	},
	DescribeState: func(state interface{}) string { return fmt.Sprintf("%+v", state) },
}

func (r register) step(c call) (bool, register) {
	switch {
	case r.ended || c.Kind == "end":
		return true, register{ended: true}
	case c.Kind == "get":
		return r.shows(c.Shown)
	case c.Kind == "increment":
		return r.increment(c)
	case c.Kind == "renew" && c.Outcome == "refused":
		return r.value != c.Value, r
	case c.Kind == "renew":
		isShown, next := r.shows(c.Shown)
		return isShown && r.value == c.Value, next
	case c.Kind == "release":
		if r.value == c.Value {
			return true, register{version: r.version}
		}
		return c.Outcome != "unknown", r
	case c.Outcome == "refused" && (c.Kind == "acquire" || c.Kind == "remove" || c.Kind == "take"):
		// A lock that is offered to a waiter has no holder yet, and is refused to others.
		isShown, next := r.shows(c.Shown)
		return isShown && (c.Kind != "acquire" || r.value != c.Value), next
	case c.Kind == "set" && c.Outcome == "unknown":
		return true, register{value: c.Value, version: r.version, unseen: true}
	case c.Kind == "set":
		return c.Shown.Version > r.version, register{value: c.Value, version: c.Shown.Version}
	case c.Kind == "take" && c.Outcome == "ok":
		isShown, before := r.shows(c.Shown)
		return isShown && r.value != 0, register{version: before.version}
	case c.Kind == "take" || c.Kind == "remove":
		return r.value != 0, register{version: r.version}
	case c.Outcome == "refused":
		isShown, next := r.shows(c.Shown)
		return isShown && c.Shown.Version != c.Expects.Version, next
	default:
		return r.write(c)
	}
}

// shows tells whether a client may see this, and learns the version of a write that got no answer.
func (r register) shows(s shown) (bool, register) {
	switch {
	case s.Value != r.value:
		return false, r
	case s.Value == 0:
		return true, r
	case r.unseen:
		return s.Version > r.version, register{value: r.value, version: s.Version}
	default:
		return s.Version == r.version, r
	}
}

// write is a create, a replace, a delete or the acquisition of a lock. A create or an acquisition expects the missing key, and a delete writes it.
func (r register) write(c call) (bool, register) {
	holds, before := r.shows(c.Expects)
	if c.Outcome == "unknown" || c.Kind == "delete" {
		return holds, register{value: c.Value, version: before.version, unseen: true}
	}
	return holds && c.Shown.Version > before.version, register{value: c.Value, version: c.Shown.Version}
}

func (r register) increment(c call) (bool, register) {
	sum := r.value + c.Value
	if c.Outcome == "unknown" {
		return true, register{value: sum, version: r.version, unseen: true}
	}
	return c.Shown.Value == sum && c.Shown.Version > r.version, register{value: sum, version: c.Shown.Version}
}
