package admin

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
)

// TestNewNodeKnowsItsName: a node that belongs to no cluster yet, and a host without a group,
// answer under the name that they give to others.
func TestNewNodeKnowsItsName(t *testing.T) {
	host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{
		NodeID: 1, ClusterID: "new", Log: engine.MemoryLog(), Listen: loopback.Address(t), Advertise: "kv-1.kv:7001", Insecure: true,
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	for name, want := range map[string]int{"kv-1.kv:8001": http.StatusOK, "kv-2.kv:8001": http.StatusForbidden} {
		request := httptest.NewRequest(http.MethodGet, Path+"status", nil)
		request.Host = name
		answer := httptest.NewRecorder()
		NewHost(host, Config{}).ServeHTTP(answer, request)
		if answer.Code != want {
			t.Errorf("called %s, it answers %d, want %d", name, answer.Code, want)
		}
	}
}

func TestAddressFromTheDataOfAMember(t *testing.T) {
	for data, want := range map[string]string{
		"http://10.0.0.1:8001": "10.0.0.1:8001", "https://kv-1/ops/": "kv-1:443/ops", "http://[::1]": "[::1]:80",
		"": "", "east": "", "10.0.0.1:6379": "", "redis://10.0.0.1:6379": "", "http://": "",
	} {
		if got := publishedBy(engine.Node{Data: data}); got != want {
			t.Errorf("data %q gives %q, want %q", data, got, want)
		}
	}
}

// TestStatusNamesPublishedAddresses: the handler also answers under the name in its URL.
func TestStatusNamesPublishedAddresses(t *testing.T) {
	node, err := engine.Open(engine.Config{
		NodeID: 1, ClusterID: "new", Log: engine.MemoryLog(), Listen: loopback.Address(t), ElectionTimeoutMin: 100 * time.Millisecond,
		MemberData: "http://kv-1.example:9000/ops",
	}, stateless{})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if err := node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: node.Addr()})); err != nil {
		t.Fatal(err)
	}
	published := func(m engine.Metrics) bool { return len(m.Membership.Nodes) == 1 && m.Membership.Nodes[0].Data != "" }
	if _, err := node.Wait(t.Context(), engine.When("the data", published)); err != nil {
		t.Fatal(err)
	}
	answer := httptest.NewRecorder()
	New(node, Config{}).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "http://kv-1.example:9000"+Path+"status", nil))
	var s Status
	if err := json.NewDecoder(answer.Body).Decode(&s); err != nil || len(s.Members) != 1 || s.Members[0].Admin != "kv-1.example:9000/ops" {
		t.Errorf("the answer is %d, %+v, %v", answer.Code, s, err)
	}
}

type stateless struct{}

func (stateless) Apply([]engine.Entry, []engine.Result) error { return nil }
