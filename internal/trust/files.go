package trust

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/millrace/millrace/internal/brief"
)

// fileBytesMax limits the size of a file: a bundle of all public authorities needs a quarter of it.
const fileBytesMax = 1 << 20

const begin = "-----BEGIN "

type contents struct{ certificate, key, authorities []byte }

func (c *contents) equal(o *contents) bool {
	return bytes.Equal(c.certificate, o.certificate) && bytes.Equal(c.key, o.key) && bytes.Equal(c.authorities, o.authorities)
}

func (s *Source) read() (c contents, err error) {
	for _, f := range []struct {
		setting, path string
		to            *[]byte
	}{
		{"Certificate", s.Certificate, &c.certificate}, {"Key", s.Key, &c.key}, {"Authorities", s.Authorities, &c.authorities},
	} {
		if *f.to, err = readFile(f.path); err != nil {
			return c, fmt.Errorf("%s: %w, want a PEM file in UTF-8", about(f.setting, f.path), err)
		}
	}
	return c, nil
}

func about(setting, path string) string { return setting + " " + brief.Path(path) }

func readFile(path string) ([]byte, error) {
	if path == "" {
		return nil, errors.New("no file is set")
	}
	info, err := os.Stat(path)
	var f *os.File
	switch {
	case err != nil:
	case info.IsDir():
		return nil, errors.New("it is a directory")
	case !info.Mode().IsRegular():
		return nil, errors.New("it is not a regular file") // reading a pipe again could block for ever, and Close with it
	default:
		f, err = os.Open(path)
	}
	if err != nil {
		if in, ok := errors.AsType[*os.PathError](err); ok {
			err = in.Err // the path is already named
		}
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, fileBytesMax+1))
	switch {
	case err != nil:
		return nil, err
	case len(data) > fileBytesMax:
		return nil, fmt.Errorf("it has more than %d bytes", fileBytesMax)
	case bytes.HasPrefix(data, []byte("\xff\xfe")) || bytes.HasPrefix(data, []byte("\xfe\xff")):
		return nil, errors.New("it begins with the byte order mark of UTF-16")
	}
	return data, nil
}

// blocks returns the blocks of a PEM file. encoding/pem skips damaged blocks, and a missing
// authority would only be noticed when its nodes are refused.
func blocks(data []byte) (list []*pem.Block, err error) {
	// Editors on Windows begin a file with a byte order mark, which would hide the block behind it.
	// In a bundle of such files, any block may have one.
	data = bytes.ReplaceAll(data, []byte("\ufeff"+begin), []byte(begin))
	begun := bytes.Count(data, []byte(begin))
	for {
		var block *pem.Block
		if block, data = pem.Decode(data); block == nil {
			break
		}
		list = append(list, block)
	}
	if len(list) < begun {
		return nil, fmt.Errorf("only %d of its %d blocks can be read: one is damaged, or doesn't begin on a line of its own", len(list), begun)
	}
	return list, nil
}

// certificates returns all certificates in a PEM file and skips other blocks.
func certificates(data []byte) (list []*x509.Certificate, err error) {
	all, err := blocks(data)
	if err != nil {
		return nil, err
	}
	for _, block := range all {
		if block.Type != "CERTIFICATE" {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("its certificate %d can't be read: %w", len(list)+1, err)
		}
		list = append(list, c)
	}
	if len(list) == 0 {
		return nil, errors.New(`it contains no "-----BEGIN CERTIFICATE-----"`)
	}
	return list, nil
}

// privateKey returns the first key in a PEM file.
func privateKey(data []byte) (crypto.Signer, error) {
	all, err := blocks(data)
	if err != nil {
		return nil, err
	}
	for _, block := range all {
		var key any
		switch block.Type {
		case "PRIVATE KEY":
			key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
		case "EC PRIVATE KEY":
			key, err = x509.ParseECPrivateKey(block.Bytes)
		case "RSA PRIVATE KEY":
			key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
		case "ENCRYPTED PRIVATE KEY":
		default:
			continue
		}
		if block.Type == "ENCRYPTED PRIVATE KEY" || block.Headers["DEK-Info"] != "" { // the second is the format of openssl ec
			return nil, errors.New("it has a passphrase")
		}
		if err != nil {
			return nil, err
		}
		signer, ok := key.(crypto.Signer)
		if !ok {
			return nil, fmt.Errorf("its key can't sign: %T", key)
		}
		return signer, nil
	}
	return nil, errors.New(`it contains no "-----BEGIN PRIVATE KEY-----"`)
}

// config creates the configuration for crypto/tls from the files. Errors name the file, the problem
// and the expected contents.
func (s *Source) config(c *contents) (*tls.Config, error) {
	chain, err := certificates(c.certificate)
	if err != nil {
		return nil, fmt.Errorf("%s: %w, want this side's certificate as PEM, followed by intermediate ones if there are any", about("Certificate", s.Certificate), err)
	}
	key, err := privateKey(c.key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w, want the certificate's private key as PEM, without a passphrase", about("Key", s.Key), err)
	}
	if own, ok := key.Public().(interface{ Equal(crypto.PublicKey) bool }); !ok || !own.Equal(chain[0].PublicKey) {
		return nil, fmt.Errorf("%s: it is the key of another certificate, want that of the first one in %s", about("Key", s.Key), brief.Path(s.Certificate))
	}
	roots, err := poolOf(s.Authorities, c.authorities)
	if err != nil {
		return nil, err
	}
	own := tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, link := range chain {
		own.Certificate = append(own.Certificate, link.Raw)
	}
	return &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: roots, ClientCAs: roots}, nil
}

// ReadAuthorities reads a file as [Source].Authorities, for a side that has no certificate.
func ReadAuthorities(path string) (*x509.CertPool, error) {
	data, err := readFile(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w, want a PEM file in UTF-8", about("Authorities", path), err)
	}
	return poolOf(path, data)
}

// poolOf returns the authorities in the contents of a file.
func poolOf(path string, data []byte) (*x509.CertPool, error) {
	authorities, err := certificates(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w, want the certificates of the trusted authorities as PEM", about("Authorities", path), err)
	}
	roots := x509.NewCertPool()
	for _, a := range authorities {
		roots.AddCert(a)
	}
	return roots, nil
}
