package engine_test

import (
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

	"github.com/millrace/millrace/engine"
)

// Keep one of the program's own routes for the nodes and clients of the cluster. This node has no
// Config.TLS, so it accepts nobody.
func ExampleRaft_CheckCertificate() {
	node, err := engine.Open(engine.Config{
		NodeID: 1, ClusterID: "example", Log: engine.MemoryLog(), Listen: "127.0.0.1:0",
	}, counter{})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	private := func(w http.ResponseWriter, r *http.Request) {
		if err := node.CheckCertificate(r.TLS); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		fmt.Fprintln(w, "hello")
	}

	answer := httptest.NewRecorder()
	private(answer, httptest.NewRequest(http.MethodGet, "/private", nil))
	fmt.Print(answer.Code, " ", answer.Body)
	// Output: 403 the node has no TLS, so it trusts no authority
}
