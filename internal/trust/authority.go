package trust

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/codec"
)

// Authority signs certificates. Its key exists only in memory.
type Authority struct {
	Certificate *x509.Certificate
	key         crypto.Signer
}

// domain is the trust domain of the certificates.
const domain = "local"

// validity is the default lifetime of certificates. They begin earlier by leeway, because clocks
// differ.
const (
	validity = 30 * 24 * time.Hour
	leeway   = time.Hour
)

// NewAuthority creates an authority.
func NewAuthority(name string) (*Authority, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	a := &Authority{key: key, Certificate: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, URIs: []*url.URL{{Scheme: scheme, Host: domain}}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}}
	a.Certificate, err = a.sign(a.Certificate, key.Public())
	return a, err
}

// Issued is a certificate with its key.
type Issued struct {
	Certificate *x509.Certificate
	Key         crypto.Signer
}

// Issue issues a certificate for a node of a cluster, or for a client if node is 0. change may
// modify it before it is signed.
func (a *Authority) Issue(cluster string, node codec.NodeID, change ...func(*x509.Certificate)) (*Issued, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	c := &x509.Certificate{
		URIs: []*url.URL{Name(domain, cluster, node)}, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, f := range change {
		f(c)
	}
	signed, err := a.sign(c, key.Public())
	return &Issued{signed, key}, err
}

func (a *Authority) sign(c *x509.Certificate, public crypto.PublicKey) (*x509.Certificate, error) {
	now := time.Now()
	if c.NotBefore.IsZero() {
		c.NotBefore = now.Add(-leeway)
	}
	if c.NotAfter.IsZero() {
		c.NotAfter = now.Add(validity)
	}
	var err error
	if c.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 127)); err != nil {
		return nil, err
	}
	raw, err := x509.CreateCertificate(rand.Reader, c, a.Certificate, public, a.key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(raw)
}

// Config returns a configuration for [Source].
func (i *Issued) Config(authorities ...*Authority) *tls.Config {
	roots := x509.NewCertPool()
	for _, a := range authorities {
		roots.AddCert(a.Certificate)
	}
	own := tls.Certificate{Certificate: [][]byte{i.Certificate.Raw}, PrivateKey: i.Key, Leaf: i.Certificate}
	return &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: roots}
}

// Write writes the certificate, its key and the authorities' certificates into a directory and
// returns the files as a source.
func (i *Issued) Write(dir, name string, authorities ...*Authority) (Source, error) {
	s := Source{
		Certificate: filepath.Join(dir, name+".pem"), Key: filepath.Join(dir, name+".key"), Authorities: filepath.Join(dir, name+"-authorities.pem"),
	}
	key, err := x509.MarshalPKCS8PrivateKey(i.Key)
	if err != nil {
		return s, err
	}
	var roots []byte
	for _, a := range authorities {
		roots = append(roots, PEM("CERTIFICATE", a.Certificate.Raw)...)
	}
	return s, errors.Join(
		os.WriteFile(s.Certificate, PEM("CERTIFICATE", i.Certificate.Raw), 0o600),
		os.WriteFile(s.Key, PEM("PRIVATE KEY", key), 0o600),
		os.WriteFile(s.Authorities, roots, 0o600))
}

// PEM returns a block of a PEM file.
func PEM(kind string, bytes []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: bytes})
}
