package kubernetes

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/millrace/millrace/internal/loopback"
)

// podsMax is how many pods the test starts.
const podsMax = 5

// pods are the containers of the manifest as processes on this machine. Their arguments have
// loopback addresses instead of names, and folders instead of volumes.
type pods struct {
	*testing.T
	node        *corev1.Container
	cluster     string // the value of CLUSTER
	dir         string
	peers, http []string // addresses of each pod
	probes      []string
	secret      string // the folder that stands for the mounted Secret
	running     map[int]*exec.Cmd
}

// programDir is the directory for the programs of the image. TestMain creates and removes it.
var programDir string

var buildOnce = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "build", "-C", "../..", "-ldflags=-s -w", "-o", programDir, "./examples/kv", "./engine/millrace").CombinedOutput()
})

func TestMain(m *testing.M) {
	var err error
	if programDir, err = os.MkdirTemp("", "kubernetes-test-"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer os.RemoveAll(programDir)
	m.Run()
}

func newPods(t *testing.T) *pods {
	t.Helper()
	p := &pods{T: t, node: &read(t).set.Spec.Template.Spec.Containers[0], cluster: "kv", dir: t.TempDir(), running: map[int]*exec.Cmd{}}
	p.secret = filepath.Join(p.dir, read(t).set.Spec.Template.Spec.Volumes[0].Secret.SecretName)
	if out, err := p.issue(); err != nil {
		t.Fatalf("certificates.sh: %v\n%s", err, out)
	}
	if out, err := buildOnce(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	// The command finds the other pods by the distance between a pod's two ports, so that must not
	// vary.
	first := loopback.Ports(t, 3*podsMax)
	for pod := range podsMax {
		p.peers = append(p.peers, fmt.Sprint("127.0.0.1:", first+3*pod))
		p.http = append(p.http, fmt.Sprint("127.0.0.1:", first+3*pod+1))
		p.probes = append(p.probes, fmt.Sprint("127.0.0.1:", first+3*pod+2))
	}
	t.Cleanup(func() {
		for i := range p.running {
			p.end(i, syscall.SIGKILL)
		}
		if t.Failed() {
			for i := range podsMax {
				log, _ := os.ReadFile(p.path(i, "log"))
				t.Logf("pod %d:\n%s", i, log)
			}
		}
	})
	return p
}

// issue runs certificates.sh for the cluster, with a stand-in for kubectl that keeps each Secret as
// a folder.
func (p *pods) issue() ([]byte, error) {
	p.Helper()
	if _, err := exec.LookPath("openssl"); err != nil {
		p.Skip(err)
	}
	script, err := os.ReadFile("certificates.sh")
	if err != nil {
		p.Fatal(err)
	}
	shell := exec.Command("sh", "-c", `secrets=$PWD
kubectl() {
  case $1 in
  get) [ ! -d "$secrets/$3" ] || echo "secret/$3" ;;
  create) mkdir -p "$secrets/$4" && cp "${5#--from-file=}" "$secrets/$4" ;;
  apply) cat ;;
  *) false ;;
  esac
}
`+string(script), "certificates.sh", p.cluster)
	shell.Dir = p.dir
	return shell.CombinedOutput()
}

func (p *pods) clientCertificate() string { return filepath.Join(p.dir, "kv-client", "client.pem") }

func (p *pods) path(pod int, what string) string {
	return filepath.Join(p.dir, fmt.Sprintf("kv-%d.%s", pod, what))
}

// local returns arguments for a pod, with its addresses and volume on this machine.
func (p *pods) local(pod int, args []string) []string {
	var replace []string
	for i := range podsMax {
		replace = append(replace, fmt.Sprintf("kv-%d.kv:7001", i), p.peers[i])
	}
	replace = append(replace, ":7001", p.peers[pod], ":8001", p.http[pod], "/data/", p.path(pod, "volume")+"/")
	replace = append(replace, ":9001", p.probes[pod], "/tls/", p.secret+"/")
	var local []string
	for _, arg := range args {
		local = append(local, strings.NewReplacer(replace...).Replace(arg))
	}
	return local
}

// start starts a pod as the StatefulSet does.
func (p *pods) start(pod int) {
	p.Helper()
	var values []string
	for _, env := range p.node.Env {
		switch {
		case env.Name == "CLUSTER":
			values = append(values, "$(CLUSTER)", p.cluster)
		case env.ValueFrom != nil && env.ValueFrom.FieldRef.FieldPath == "metadata.name":
			values = append(values, "$("+env.Name+")", fmt.Sprint("kv-", pod))
		default:
			p.Fatalf("variable %s is not tested", env.Name)
		}
	}
	var args []string
	for _, arg := range p.node.Args {
		args = append(args, strings.NewReplacer(values...).Replace(arg))
	}
	log, err := os.OpenFile(p.path(pod, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		p.Fatal(err)
	}
	defer log.Close()
	process := exec.Command(filepath.Join(programDir, "kv"), p.local(pod, args)...)
	process.Stdout, process.Stderr = log, log
	if err := process.Start(); err != nil {
		p.Fatal(err)
	}
	p.running[pod] = process
}

func (p *pods) end(pod int, signal os.Signal) {
	_ = p.running[pod].Process.Signal(signal)
	if err := p.running[pod].Wait(); err != nil && signal == syscall.SIGTERM {
		p.Errorf("pod %d ended with %v", pod, err)
	}
	delete(p.running, pod)
}

// millrace runs a command of the README in pod 0.
func (p *pods) millrace(args ...string) []byte {
	p.Helper()
	args = append(args, "--cert", "/tls/node.pem")
	command := "/millrace " + strings.Join(args, " ")
	if readme, err := os.ReadFile("README.md"); err != nil || !strings.Contains(string(readme), command) {
		p.Errorf("README.md has no command %q: %v", command, err)
	}
	return p.run(append(args, "--at", strings.Join(p.http, ",")))
}

func (p *pods) run(args []string) []byte {
	p.Helper()
	var failure bytes.Buffer
	process := exec.Command(filepath.Join(programDir, "millrace"), p.local(0, args)...)
	process.Stderr = &failure
	out, err := process.Output()
	if err != nil {
		p.Fatalf("millrace %q: %v\n%s%s", args, err, out, &failure)
	}
	return out
}

// waitVoters waits until that many voters are members, and all pods that run are ready by their
// probe.
func (p *pods) waitVoters(count int) {
	p.Helper()
	for limit := time.Now().Add(time.Minute); ; {
		var status struct{ Members []struct{ Role string } }
		out := p.run([]string{"status", "--wait", "--json", "--cert", "/tls/node.pem", "--at", strings.Join(p.http, ",")})
		if err := json.Unmarshal(out, &status); err != nil {
			p.Fatalf("%v in %s", err, out)
		}
		ready, voters := true, 0
		for pod := range p.running {
			ready = ready && p.probe(pod, p.node.ReadinessProbe) == http.StatusOK
		}
		for _, m := range status.Members {
			if m.Role == "voter" {
				voters++
			}
		}
		if ready && voters == count && len(status.Members) == count {
			return
		}
		if time.Now().After(limit) {
			p.Fatalf("want %d voters, and all pods ready: %s", count, out)
		}
	}
}

// probe returns the status that the kubelet gets.
func (p *pods) probe(pod int, probe *corev1.Probe) int {
	i := slices.IndexFunc(p.node.Ports, func(port corev1.ContainerPort) bool { return port.Name == probe.HTTPGet.Port.StrVal })
	address := p.local(pod, []string{fmt.Sprint(":", p.node.Ports[i].ContainerPort)})[0]
	return get(http.DefaultClient, "http://"+address+probe.HTTPGet.Path)
}

// kv runs the store's client against a pod.
func (p *pods) kv(pod int, command string, args ...string) string {
	p.Helper()
	flags := []string{command, "-nodes", p.http[pod], "-cert", p.clientCertificate()}
	out, err := exec.Command(filepath.Join(programDir, "kv"), append(flags, args...)...).CombinedOutput()
	if err != nil {
		p.Fatalf("kv %s %q: %v, %s", command, args, err, out)
	}
	return string(out)
}

// get returns the status of a request, or 0 if there is no response.
func get(client *http.Client, url string) int {
	answer, err := client.Get(url)
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	_, _ = io.Copy(io.Discard, answer.Body)
	return answer.StatusCode
}

// restartAll runs the upgrade loop of README.md with a stand-in for kubectl, and returns the pods
// that it deleted. timeout replaces that of the README.
func (p *pods) restartAll(timeout string) (deleted []int, err error) {
	p.Helper()
	readme, err := os.ReadFile("README.md")
	if err != nil {
		p.Fatal(err)
	}
	loop := regexp.MustCompile("(?s)```sh\n(ready\\(\\).*?)```").FindSubmatch(readme)
	if loop == nil {
		p.Fatal("README.md has no upgrade loop")
	}
	// To delete a pod, the stand-in prints its number and waits for a line.
	bash := exec.Command("bash", "-c", `http=(`+strings.Join(p.http, " ")+`)
kubectl() {
  case $1 in
  exec) ".$4" "${@:5}" --at "${http[${2#kv-}]}" --timeout `+timeout+` >&2 ;;
  delete) echo "${3#kv-}" && read -r ;;
  *) false ;;
  esac
}
`+strings.ReplaceAll(string(loop[1]), "/tls/", p.secret+"/"))
	bash.Dir, bash.Stderr = programDir, p.Output()
	requests, outErr := bash.StdoutPipe()
	done, inErr := bash.StdinPipe()
	if err := errors.Join(outErr, inErr, bash.Start()); err != nil {
		p.Fatal(err)
	}
	for {
		var pod int
		if _, err := fmt.Fscanln(requests, &pod); err != nil {
			return deleted, bash.Wait()
		}
		deleted = append(deleted, pod)
		p.end(pod, syscall.SIGTERM)
		p.start(pod)
		fmt.Fprintln(done)
	}
}

// TestUpgrade: the loop restarts no pod while one is down, and all of them otherwise.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	p := newPods(t)
	for pod := range 3 {
		p.start(pod)
	}
	p.waitVoters(3)
	p.end(0, syscall.SIGKILL)
	if deleted, err := p.restartAll("1s"); err == nil || len(deleted) > 0 {
		t.Fatalf("while kv-0 is down, the loop deletes the pods %v and ends with %v, want none and a failure", deleted, err)
	}
	p.start(0)
	if deleted, err := p.restartAll("1m"); err != nil || !slices.Equal(deleted, []int{2, 1, 0}) {
		t.Errorf("the loop deletes the pods %v and ends with %v, want all and success", deleted, err)
	}
}

// TestOperation does what README.md explains with the arguments of the manifests.
func TestOperation(t *testing.T) {
	t.Parallel()
	p := newPods(t)
	for pod := range 3 {
		p.start(pod)
	}
	p.waitVoters(3)
	if code := p.probe(1, p.node.LivenessProbe); code != http.StatusOK {
		t.Errorf("the liveness probe gets %d", code)
	}
	p.kv(1, "put", "color", "green")
	p.checkAccess(1)

	// A lost volume.
	p.end(1, syscall.SIGKILL)
	if err := os.RemoveAll(p.path(1, "volume")); err != nil {
		t.Fatal(err)
	}
	p.start(1)
	p.waitVoters(3)

	// Two nodes more, and less.
	p.start(3)
	p.start(4)
	p.waitVoters(5)
	p.millrace("remove", "kv-3.kv:7001", "kv-4.kv:7001")
	p.end(3, syscall.SIGTERM)
	p.end(4, syscall.SIGTERM)
	p.waitVoters(3)

	// A backup by way of one forwarded port.
	backup, operator := p.path(0, "backup"), filepath.Join(p.dir, "kv-operator", "operator.pem")
	refused := exec.Command(filepath.Join(programDir, "millrace"), "backup", backup, "--cert", p.clientCertificate(), "--at", p.http[0])
	if out, err := refused.CombinedOutput(); err == nil || !strings.Contains(string(out), "want an operator's") {
		t.Errorf("with the certificate of applications, a backup ends with %v\n%s", err, out)
	}
	p.run([]string{"backup", backup, "--cert", operator, "--at", p.http[0]})
	p.millrace("transfer", "kv-0.kv:7001")
	p.run([]string{"restore", backup, "--cert", operator, "--at", p.http[0]})

	// A lost quorum.
	for pod := range 3 {
		p.end(pod, syscall.SIGTERM)
	}
	for _, pod := range []int{1, 2} {
		if err := os.RemoveAll(p.path(pod, "volume")); err != nil {
			t.Fatal(err)
		}
	}
	rescue := read(t).rescue.Spec.Containers[0]
	p.run(rescue.Args)
	p.cluster = "kv2"
	if out, err := p.issue(); err != nil {
		t.Fatalf("certificates.sh kv2: %v\n%s", err, out)
	}
	for pod := range 3 {
		p.start(pod)
	}
	p.waitVoters(3)
	if value := p.kv(2, "get", "color"); value != "green\n" {
		t.Errorf("the value is %q, want green", value)
	}
}

func TestKeysStayOutOfAnyRepository(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip(err)
	}
	git := exec.Command("sh", "-c", "git init -q && git status --porcelain kv-certificates")
	git.Dir = newPods(t).dir
	if out, err := git.Output(); err != nil || len(out) > 0 {
		t.Errorf("git would add %q: %v", out, err)
	}
}

func TestAuthorityIsNotReplacedByMistake(t *testing.T) {
	t.Parallel()
	p := newPods(t)
	if err := os.RemoveAll(filepath.Join(p.dir, "kv-certificates")); err != nil {
		t.Fatal(err)
	}
	if out, err := p.issue(); err == nil || !strings.Contains(string(out), "the Secret kv-node exists") {
		t.Errorf("without its folder, certificates.sh ends with %v\n%s", err, out)
	}
}

// checkAccess checks that only a client with the certificate can read the key color. It calls the
// pod by the name of the Service, and verifies that name as curl and Prometheus do.
func (p *pods) checkAccess(pod int) {
	p.Helper()
	file, err := os.ReadFile(p.clientCertificate())
	own, pairErr := tls.X509KeyPair(file, file)
	if err := errors.Join(err, pairErr); err != nil {
		p.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(file)
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, p.http[pod])
	}
	for want, shown := range map[int][]tls.Certificate{http.StatusOK: {own}, 0: nil} {
		transport := &http.Transport{DialContext: dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: shown}}
		if got := get(&http.Client{Transport: transport}, "https://kv-clients:8001/kv?key=color"); got != want {
			p.Errorf("with %d certificates, a read gets the status %d, want %d", len(shown), got, want)
		}
	}
	for _, address := range []string{p.http[pod], p.probes[pod]} {
		if get(http.DefaultClient, "http://"+address+"/kv?key=color") == http.StatusOK {
			p.Errorf("%s serves a read without TLS", address)
		}
	}
}
