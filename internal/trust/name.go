package trust

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/brief"
)

// Role is the relation of the other side to a node.
type Role uint8

// The roles.
const (
	Peer   Role = iota // a node of the same cluster
	Client             // served by the cluster, but not part of it
	Anyone             // one of them, or an operator

	roles
)

const (
	scheme       = "spiffe"
	product      = "millrace"
	pathPeer     = "peer"
	pathClient   = "client"
	pathOperator = "operator"
)

// Name returns the URI that identifies a node of a cluster in a certificate, or a client if node
// is 0.
func Name(domain, cluster string, node codec.NodeID) *url.URL {
	if node == 0 {
		return nameEndingIn(domain, cluster, pathClient)
	}
	return nameEndingIn(domain, cluster, fmt.Sprint(pathPeer, "/", node))
}

// AnyName returns the URI that identifies a node of a cluster without its ID.
func AnyName(domain, cluster string) *url.URL { return nameEndingIn(domain, cluster, pathPeer) }

// OperatorName returns the URI that identifies an operator of a cluster.
func OperatorName(domain, cluster string) *url.URL {
	return nameEndingIn(domain, cluster, pathOperator)
}

func nameEndingIn(domain, cluster, last string) *url.URL {
	return &url.URL{
		Scheme: scheme, Host: domain,
		Path:    "/" + product + "/" + cluster + "/" + last,
		RawPath: "/" + product + "/" + url.PathEscape(cluster) + "/" + last,
	}
}

// Party is the identity in a certificate: nodes, a client, an operator, or several of these.
type Party struct {
	Nodes    []codec.NodeID
	Any      bool // it may be any node: the certificate names only the cluster
	Client   bool
	Operator bool
}

// String names the nodes, for errors.
func (p Party) String() string {
	if p.Any {
		return "any node"
	}
	return fmt.Sprint("node ", p.Nodes)
}

// split returns the cluster in a name and the rest of the path, or "" for other URIs.
func split(u *url.URL) (cluster string, rest []string) {
	part := strings.Split(u.EscapedPath(), "/") // the first part is empty
	if u.Scheme != scheme || len(part) < 4 || part[1] != product {
		return "", nil
	}
	cluster, err := url.PathUnescape(part[2])
	if err != nil {
		return "", nil
	}
	return cluster, part[3:]
}

// clientOf returns the cluster whose client a certificate identifies, or "".
func clientOf(c *x509.Certificate) string {
	for _, u := range c.URIs {
		if cluster, rest := split(u); len(rest) == 1 && rest[0] == pathClient {
			return cluster
		}
	}
	return ""
}

// ownerOf returns the first cluster that a certificate names, and the node there, or 0 for a
// client or operator. Without any it returns "". A certificate for any node is good for node 1.
func ownerOf(c *x509.Certificate) (cluster string, node codec.NodeID) {
	for _, u := range c.URIs {
		if cluster, _ := split(u); cluster != "" {
			if p := PartyOf(c, cluster); p.Speaks(0) {
				return cluster, 0
			} else if len(p.Nodes) > 0 {
				return cluster, p.Nodes[0]
			} else if p.Any {
				return cluster, 1
			}
		}
	}
	return "", 0
}

// PartyOf reads the names in a certificate. It ignores those of other clusters and programs.
func PartyOf(c *x509.Certificate, cluster string) Party {
	var p Party
	for _, u := range c.URIs {
		about, rest := split(u)
		if about == "" || about != cluster {
			continue
		}
		switch {
		case len(rest) == 1 && rest[0] == pathClient:
			p.Client = true
		case len(rest) == 1 && rest[0] == pathOperator:
			p.Operator = true
		case len(rest) == 1 && rest[0] == pathPeer:
			p.Any = true
		case len(rest) == 2 && rest[0] == pathPeer:
			if n, err := strconv.ParseUint(rest[1], 10, 64); err == nil && n > 0 && strconv.FormatUint(n, 10) == rest[1] {
				p.Nodes = append(p.Nodes, codec.NodeID(n))
			}
		}
	}
	return p
}

// Is reports whether the party has a role.
func (p *Party) Is(role Role) bool {
	switch role {
	case Peer:
		return p.Any || len(p.Nodes) > 0
	case Client:
		return p.Client
	}
	return p.Is(Peer) || p.Client || p.Operator
}

// CheckOperator returns an error unless a verified certificate may operate a cluster. A node's may,
// since its key gives access to all data anyway.
func CheckOperator(c *x509.Certificate, cluster string) error {
	// Only a program's own transport accepts a certificate without any of our names. It then has its
	// own rules for who is an operator.
	if named, _ := ownerOf(c); named == "" {
		return nil
	}
	if p := PartyOf(c, cluster); p.Operator || p.Is(Peer) {
		return nil
	}
	return fmt.Errorf("%s, want an operator's, with the URI %s", names(c), OperatorName("DOMAIN", cluster))
}

// Speaks reports whether the party is that node, or a client or operator if node is 0.
func (p *Party) Speaks(node codec.NodeID) bool {
	if node == 0 {
		return p.Client || p.Operator
	}
	return p.Any || slices.Contains(p.Nodes, node)
}

// names describes the names of a certificate on one line, for errors.
func names(c *x509.Certificate) string {
	if len(c.URIs) == 0 {
		return "it names no URI"
	}
	var list []string
	for _, u := range c.URIs {
		list = append(list, brief.Value(u.String()))
	}
	return "it is for " + strings.Join(list[:min(len(list), 4)], ", ")
}

// wantedName returns the name that the certificate of a node should have, or that of a client if
// node is 0.
func wantedName(cluster string, node codec.NodeID) string {
	return Name("DOMAIN", cmp.Or(cluster, "CLUSTER"), node).String()
}

// wantedRole returns the form of the name for a role.
func wantedRole(cluster string, role Role) string {
	client := wantedName(cluster, 0)
	peer := strings.TrimSuffix(client, pathClient) + pathPeer + "/NODE"
	operator := strings.TrimSuffix(client, pathClient) + pathOperator
	return [roles]string{Peer: peer, Client: client, Anyone: client + ", " + operator + " or " + peer}[role]
}
