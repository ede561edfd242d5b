//go:build !unix

package datadir

// keepingOwner only calls do, because new files inherit their directory's access rules here.
func keepingOwner(_ string, do func() error) error { return do() }
