package node

import (
	"errors"
	"io"
	"net/http"
	"strings"

	"holdfast/mesh"
	"holdfast/wal"
)

// serveOperator serves `holdfast found` and `holdfast discard` (rule P7), each
// in two steps: GET says what the command would do and risk, and changes nothing;
// POST does it. The confirmation in between is asked for where the person is.
func (n *Node) serveOperator(mux *http.ServeMux) {
	mux.HandleFunc("GET /found", operatorOnly(func(w http.ResponseWriter, r *http.Request) {
		n.answerPlan(w, func() (mesh.Risk, error) { return n.member.PlanFound(names(r)) })
	}))
	mux.HandleFunc("POST /found", operatorOnly(func(w http.ResponseWriter, r *http.Request) {
		reply(w, n.order(func() error { return n.member.Found(names(r)) }), "ordered; `holdfast status` tells how far it is\n")
	}))
	mux.HandleFunc("GET /discard", operatorOnly(func(w http.ResponseWriter, r *http.Request) {
		n.answerPlan(w, func() (mesh.Risk, error) { return n.member.PlanDiscard(r.FormValue("store")) })
	}))
	mux.HandleFunc("POST /discard", operatorOnly(func(w http.ResponseWriter, r *http.Request) {
		reply(w, n.discard(r.FormValue("store")), "done; `holdfast status` tells what follows\n")
	}))
}

// names are the members that a request treats as absent.
func names(r *http.Request) []string {
	var without []string
	for _, name := range strings.Split(r.FormValue("without"), ",") {
		if name = strings.TrimSpace(name); name != "" {
			without = append(without, name)
		}
	}
	return without
}

func (n *Node) answerPlan(w http.ResponseWriter, plan func() (mesh.Risk, error)) {
	var risk mesh.Risk
	err := n.order(func() (err error) {
		risk, err = plan()
		return err
	})
	reply(w, err, strings.Join(risk.Lines, "\n")+"\n")
}

// discard removes what was set aside beside the loop.
func (n *Node) discard(store string) error {
	var aside []wal.Quarantined
	err := n.order(func() (err error) {
		aside, err = n.member.Discard(store)
		return err
	})
	if err != nil || len(aside) == 0 {
		return err
	}
	return errors.Join(n.member.Remove(aside), n.call(n.member.Removed))
}

// order runs act on the loop. While the store is opened at the start there is none.
func (n *Node) order(act func() error) error {
	if n.Status() == nil {
		return errors.New(n.startState())
	}
	var err error
	if ended := n.call(func() { err = act() }); ended != nil {
		return ended
	}
	return err
}

// reply says what was done, or why not.
func reply(w http.ResponseWriter, err error, done string) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusConflict)
		return
	}
	io.WriteString(w, done)
}
