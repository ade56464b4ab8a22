# Completion of kvnode for fish. Load it with: kvnode completion fish | source

function __kvnode_complete
    set -l typed (commandline -opc | string replace -r '^~/' "$HOME/")
    set -l token (commandline -ct)
    set -l word (string unescape -- "$token")
    set -l flag (string match -r -- '^-[^=]*=' "$token")
    set -l path (string replace -r -- '^-[^=]*=' '' "$token")

    set -l lines ($typed[1] __complete $typed[2..] "$word" 2>/dev/null)
    switch "$lines[1]"
        case file
            set -a lines (complete -C "__kvnode_no_command $path") # what fish offers by default
        case directory
            set -a lines (__fish_complete_directories "$path")
    end
    string join \n -- "$flag"$lines[2..]
end

complete -c kvnode -e
complete -c kvnode -f -a '(__kvnode_complete)'
