#!/bin/sh
# Issues the certificates for a cluster, and stores them in the Secrets kv-node, kv-client and kv-operator:
#
#     examples/kubernetes/certificates.sh [CLUSTER]
#
# The files stay in the folder kv-certificates. Keep it: a later run renews the certificates with the same authority.
# It needs OpenSSL 3.
set -eu
cluster=${1:-kv}
umask 077

# Running nodes would pick up certificates of a new authority one by one, and reject each other meanwhile.
if [ ! -e kv-certificates/authority.pem ]; then
    existing=$(kubectl get secret kv-node --ignore-not-found -o name)
    if [ "$existing" ]; then
        echo "the Secret kv-node exists, but kv-certificates/authority.pem doesn't; run this beside that folder, or delete the Secret" >&2
        exit 1
    fi
fi
mkdir -p kv-certificates
cd kv-certificates
echo '*' >.gitignore # in whichever repository this runs

certify() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes "$@"; }

[ -e authority.pem ] || certify -days 7300 -subj /CN=authority \
    -addext subjectAltName=URI:spiffe://cluster.local -addext keyUsage=critical,keyCertSign \
    -keyout authority.key -out authority.pem

# issue NAME ROLE writes NAME.pem, with a certificate, its key and the authority.
issue() {
    certify -days 3650 -subj "/CN=$1" -CA authority.pem -CAkey authority.key \
        -addext "subjectAltName=URI:spiffe://cluster.local/millrace/$cluster/$2" \
        -addext basicConstraints=critical,CA:FALSE -addext keyUsage=critical,digitalSignature \
        -addext extendedKeyUsage=serverAuth,clientAuth -keyout "$1.key" -out "$1.crt"
    cat "$1.crt" "$1.key" authority.pem >"$1.pem"
    rm "$1.crt" "$1.key"
    # A plain "apply" would copy the key into an annotation.
    kubectl create secret generic "kv-$1" --from-file="$1.pem" --dry-run=client -o yaml | kubectl apply --server-side -f -
}
issue node peer,DNS:kv-clients # curl and Prometheus check the name
issue client client
issue operator operator
