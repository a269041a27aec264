package admin_test

import (
	"net/http"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

// Serve the handler beside the program's own.
func ExampleNew() {
	var node *engine.Raft // from engine.Open
	mux := http.NewServeMux()
	mux.Handle("/millrace/", admin.New(node, admin.Config{}))
}
