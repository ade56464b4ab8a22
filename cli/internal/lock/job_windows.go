package lock

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// job is a command and its descendants, in a job object that kills them when kvnode exits.
type job struct {
	cmd    *exec.Cmd
	object windows.Handle
}

func caughtSignals() []os.Signal { return []os.Signal{os.Interrupt, syscall.SIGTERM} }

func startJob(cmd *exec.Cmd) (*job, error) {
	object, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return nil, fmt.Errorf("create a job object: %w", err)
	}
	j := &job{cmd: cmd, object: object}
	if err := cmd.Start(); err != nil {
		j.close()
		return nil, err
	}
	if err := j.adopt(); err != nil {
		_, _ = cmd.Process.Kill(), cmd.Wait() // reports the kill as an error
		j.close()
		return nil, fmt.Errorf("put the command in a job object: %w", err)
	}
	return j, nil
}

func (j *job) adopt() error {
	var limits windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION
	limits.BasicLimitInformation.LimitFlags = windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE
	_, err := windows.SetInformationJobObject(j.object, windows.JobObjectExtendedLimitInformation, uintptr(unsafe.Pointer(&limits)), uint32(unsafe.Sizeof(limits)))
	if err != nil {
		return err
	}
	process, err := windows.OpenProcess(windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE, false, uint32(j.cmd.Process.Pid))
	if err != nil {
		return err
	}
	defer func() { _ = windows.CloseHandle(process) }()
	return windows.AssignProcessToJobObject(j.object, process)
}

func (j *job) wait() int {
	_ = j.cmd.Wait() // the exit code says the same
	return j.cmd.ProcessState.ExitCode()
}

// signal kills the job, since Windows cannot ask it to exit. The console delivers Ctrl-C by itself.
func (j *job) signal(s os.Signal) {
	if s != os.Interrupt {
		_ = windows.TerminateJobObject(j.object, 1) // close kills the job too
	}
}

// isRunning always returns false, because it is called only after signal has killed the job.
func (j *job) isRunning() bool { return false }

func (j *job) close() { _ = windows.CloseHandle(j.object) }
