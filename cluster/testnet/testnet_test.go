package testnet

import "testing"

// Among 800 random ports of the range, about 17 would be repeated.
func TestFreeAddressIsReserved(t *testing.T) {
	seen := make(map[string]bool)
	for range 800 {
		address := FreeAddress(t)
		if seen[address] {
			t.Fatalf("got %s twice", address)
		}
		seen[address] = true
	}
}
