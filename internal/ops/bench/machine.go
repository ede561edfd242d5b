package bench

import (
	"runtime"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/klauspost/cpuid/v2"
)

// Machine describes where a run took place.
type Machine struct {
	OS          string `json:"os"`
	Arch        string `json:"arch"`
	CPU         string `json:"cpu,omitempty"`         // the model, if known
	Cores       int    `json:"cores"`                 // that a container's limit or GOMAXPROCS allows
	MemoryBytes uint64 `json:"memoryBytes,omitempty"` // if known
	// RAMDisk reports that the scratch directory was on Linux's tmpfs, so no disk was measured.
	RAMDisk bool `json:"ramDisk"`
}

func thisMachine(dir string) Machine {
	memory, _ := memlimit.FromSystem() // 0 if unknown
	return Machine{
		OS: runtime.GOOS, Arch: runtime.GOARCH, CPU: cpuid.CPU.BrandName, Cores: runtime.GOMAXPROCS(0), MemoryBytes: memory, RAMDisk: isRAMDisk(dir),
	}
}
