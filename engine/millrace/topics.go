package main

import (
	"fmt"

	"github.com/spf13/cobra"
)

// A cobra command that can't be run is listed as a help topic.

func connectionsTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "connections",
		Short: "How commands reach a cluster: HTTPS, tokens, proxies and load balancers",
		Long: `Commands reach a running cluster through package engine/admin. Pass any node's HTTP address in --at, and add the flags that suit its server:

  behind admin.TLS                   --cert operator.pem --key operator.key --ca authorities.pem
  the program's own HTTPS            --at https://10.0.0.1:8001, and --ca unless the system trusts its certificate
  plain HTTP in a trusted network    --insecure, which status doesn't need, and nor does loopback

--cert, --ca or https:// in --at turns on TLS for all addresses. An https:// URL in Config.MemberData turns it on for that member. Without --cert, each
server's certificate must name the host in its address.

The token goes only to the addresses in --at and to nodes that report the cluster's name, and never follows a redirect. Beyond loopback, it is sent only
over TLS, unless you pass --insecure.

--at may name a proxy or a load balancer. Each request names its node, and any other node refuses it. The command uses a member's own address if that
answers. If it doesn't, a command that names the member works only when the balancer picks that member.

For backup and restore, a proxy must allow bodies as large as the state, and wait while a node writes or loads it. In nginx, set "client_max_body_size 0",
and raise proxy_read_timeout.

Without the token, a node accepts only IP addresses and the host names that it knows. nginx sends the name of its upstream, so add that to
admin.Config.Names, or set "proxy_set_header Host $host".`,
	}
}

func limitsTopic() *cobra.Command {
	return &cobra.Command{
		Use:   "limits",
		Short: "The largest answers and files that commands accept",
		Long: fmt.Sprintf(`Commands refuse anything larger at once, and name the limit:

  one answer, except the state in a backup    %d MiB and %d groups, with %d MiB of headers
  one JSON record in it                       %d MiB, and %d values unless it lists a host's groups
  the status of all nodes                     %d MiB, %d addresses, and %d for groups times addresses; --group asks for less
  a token file                                8 KiB
  a PEM file                                  1 MiB
  MANIFEST.json in a backup                   %d KiB
  older-groups.json in a backup               8 MiB
  the decompressed sessions in a backup       1 GiB`,
			answerBytesMax>>20, groupsMax, headerBytesMax>>20,
			recordBytesMax>>20, recordValuesMax,
			surveyBytesMax>>20, addressesMax, viewsMax,
			manifestBytesMax>>10),
	}
}
