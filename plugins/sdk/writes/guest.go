//go:build wasip1

package writes

import (
	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/sdk"
)

//go:wasmexport check_write
func checkWrite(frame uint32) int32 { return sdk.ServeCheck(checkFrame, frame) }

func checkFrame(f abi.Frame) error {
	w := Write{
		Key: f.Key, Now: f.Now, Expires: f.Versions[0].Expires, Config: f.Config, Changes: f.Write.Changes, members: f.Write.Members,
		User: User{Name: string(f.Write.User), Role: string(f.Write.Role), IsEndUser: f.Write.IsEndUser, Claims: f.Write.Claims},
	}
	if f.Base != nil {
		w.Before = f.Base.Value
	}
	if !f.Versions[0].Deleted {
		w.After = f.Versions[0].Value
	}
	return Run(check, w)
}
