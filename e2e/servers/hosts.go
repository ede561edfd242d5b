package servers

import (
	"fmt"
	"math/rand/v2"
)

// LoopbackHosts returns addresses for `usher cluster init`. Its ports are fixed, so each call picks a random
// network on loopback. Only Linux has these addresses without set-up.
func LoopbackHosts(count int) []string {
	network := fmt.Sprintf("127.%d.%d", 10+rand.IntN(240), rand.IntN(256))
	var hosts []string
	for i := range count {
		hosts = append(hosts, fmt.Sprintf("%s.%d", network, i+1))
	}
	return hosts
}
