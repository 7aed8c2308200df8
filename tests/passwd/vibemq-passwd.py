#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""vibemq-passwd.py - runs vibemq-passwd like a user or a script. Prints TAP."""

import base64
import fcntl
import hashlib
import hmac
import os
import pty
import re
import shutil
import signal
import stat
import subprocess
import sys
import tempfile
import termios
import time
import traceback

TOOL = os.path.join(os.environ.get("VMQ_TOP_BUILDDIR", "."), "vibemq-passwd")
YESCRYPT = r"\$y\$[./0-9A-Za-z]+\$[./0-9A-Za-z]{1,86}\$[./0-9A-Za-z]{43}"

SCRAM = r"\$scram-sha-256\$i=(\d+)\$([+/=0-9A-Za-z]{24})\$([+/=0-9A-Za-z]{44})\$([+/=0-9A-Za-z]{44})"


def run(*args, stdin=""):
    return subprocess.run([TOOL, *args], input=stdin, capture_output=True, text=True, timeout=60)


def succeed(*args, stdin=""):
    done = run(*args, stdin=stdin)
    assert done.returncode == 0, (args, done)
    return done


def refused(*args, status=1, reason="", stdin=""):
    done = run(*args, stdin=stdin)
    assert done.returncode == status, (args, done)
    assert reason in done.stderr, (args, done)
    return done


def read(path):
    with open(path, encoding="utf-8", newline="") as file:
        return file.read()


def write(path, text):
    with open(path, "w", encoding="utf-8", newline="") as file:
        file.write(text)


def users(path):
    return dict(line.split(":") for line in read(path).splitlines() if not line.startswith("#"))


def option_c_creates_a_file_that_other_users_cannot_read(path):
    os.umask(0)
    succeed("-c", path, "alice", stdin="secret\n")
    assert re.fullmatch(f"alice:{YESCRYPT}\n", read(path)), read(path)
    assert stat.S_IMODE(os.stat(path).st_mode) == (0o640 if os.geteuid() == 0 else 0o600)


def option_g_prints_a_random_password_and_stores_a_fast_hash(path):
    first, second = succeed("-cg", path, "lamp").stdout, succeed("--generate", path, "lamp").stdout
    assert first != second and re.fullmatch("[0-9A-Za-z]{24}\n", second), second
    salt, digest = map(base64.b64decode, users(path)["lamp"].removeprefix("$7$1$").split("$"))
    assert hashlib.pbkdf2_hmac("sha512", second.strip().encode(), salt, 1) == digest
    assert refused("-cg", path, "lamp").stdout == ""
    for words in ("-gb", path, "lamp", "x"), ("-gU", path), ("-gD", path, "lamp"), ("-g", path, "lamp", "x"):
        refused(*words, status=2, reason="-g ")


def a_file_created_by_root_belongs_to_the_group_of_its_folder(path):
    """The package creates /etc/vibemq, whose group is the broker's."""
    if os.geteuid() != 0:
        return "needs root"
    note = "only root can read"
    assert note in succeed("-c", path, "alice", stdin="secret\n").stderr
    os.unlink(path)
    os.chown(os.path.dirname(path), 0, 54321)
    assert note not in succeed("-c", path, "alice", stdin="secret\n").stderr
    made = os.stat(path)
    assert (made.st_uid, made.st_gid, stat.S_IMODE(made.st_mode)) == (0, 54321, 0o640), made
    return None


def symbolic_links_of_other_users_are_not_followed(path):
    """The broker may own the folder. It must not be able to make root write to any other file."""
    if os.geteuid() != 0:
        return "needs root"
    folder = os.path.dirname(path)
    precious = os.path.join(folder, "precious")
    os.mkdir(precious)
    write(os.path.join(precious, "shadow"), "root:$6$x\n")
    os.symlink("precious/shadow", path)
    os.symlink("passwd", path + ".mine")            # a link of root to a link of another user
    os.symlink("precious", os.path.join(folder, "way"))
    for link in (path, os.path.join(folder, "way")):
        os.chown(link, 12345, 12345, follow_symlinks=False)
    for way in (path, path + ".mine", os.path.join(folder, "way", "shadow")):
        refused(way, "alice", stdin="secret\n", reason="is a symbolic link of another user: it is not followed")
        refused("-D", way, "root", reason="is a symbolic link of another user")
    refused("-c", os.path.join(folder, "way", "new"), "alice", stdin="secret\n", reason="of another user")
    assert read(os.path.join(precious, "shadow")) == "root:$6$x\n" and os.listdir(precious) == ["shadow"]
    return None


def wait_for_lock(job):
    """Waits until the program waits for the lock of the folder, which it has opened before."""
    waiting = re.compile(r"-> FLOCK +ADVISORY +WRITE +%d " % job.pid)
    while not waiting.search(read("/proc/locks")):
        assert job.poll() is None, job.communicate()
        time.sleep(0.002)


def a_folder_that_is_replaced_by_a_link_meanwhile_is_still_used(path):
    """A user who may write to the parent folder must not be able to lead root to another folder."""
    folder, other, moved = (os.path.join(os.path.dirname(path), name) for name in ("folder", "other", "moved"))
    for command in (["-b", "-c", "new", "alice", "secret"], ["-D", "passwd", "alice"]):
        for name in (folder, other):
            os.mkdir(name)
            write(os.path.join(name, "passwd"), "alice:$6$x\n")
        lock = os.open(folder, os.O_RDONLY)
        fcntl.flock(lock, fcntl.LOCK_EX)
        arguments = [os.path.join(folder, one) if one in ("new", "passwd") else one for one in command]
        with subprocess.Popen([TOOL, *arguments], stderr=subprocess.PIPE) as job:
            wait_for_lock(job)
            os.rename(folder, moved)
            os.symlink("other", folder)
            os.close(lock)
            assert job.wait(timeout=60) == 0, job.stderr.read()
        assert os.listdir(other) == ["passwd"] and users(os.path.join(other, "passwd")) == {"alice": "$6$x"}
        assert os.listdir(moved) != ["passwd"] or not users(os.path.join(moved, "passwd"))
        os.unlink(folder)
        shutil.rmtree(moved)
        shutil.rmtree(other)


def option_c_does_not_overwrite_a_file(path):
    write(path, "# precious\n")
    refused("-c", path, "alice", stdin="secret\n", reason="exists")
    assert read(path) == "# precious\n"


def without_option_c_the_file_must_exist(path):
    refused(path, "alice", stdin="secret\n", reason="use -c")
    assert not os.path.exists(path)


def a_new_user_is_appended_and_an_existing_one_changed_in_place(path):
    write(path, "# head\nalice:$6$old\n\nbob:$6$kept\n")
    succeed(path, "alice", stdin="secret")
    succeed(path, "carol", stdin="secret\r\n")
    lines = read(path).splitlines()
    assert lines[0] == "# head" and lines[2:4] == ["", "bob:$6$kept"], lines
    assert re.fullmatch(f"alice:{YESCRYPT}", lines[1]), lines
    assert re.fullmatch(f"carol:{YESCRYPT}", lines[4]), lines


def option_s_stores_a_scram_verifier(path):
    succeed("-c", "-s", path, "alice", stdin="secret\n")
    succeed("-s", "-i", "4096", path, "bob", stdin="secret\n")
    for user, iterations in (("alice", 100000), ("bob", 4096)):
        found = re.fullmatch(SCRAM, users(path)[user])
        assert found and int(found[1]) == iterations, read(path)
        salted = hashlib.pbkdf2_hmac("sha256", b"secret", base64.b64decode(found[2]), iterations)
        key = hmac.digest(salted, b"Client Key", "sha256")
        assert base64.b64decode(found[3]) == hashlib.sha256(key).digest()
        assert base64.b64decode(found[4]) == hmac.digest(salted, b"Server Key", "sha256")
    write(path, "alice:secret\n")
    succeed("-U", "-s", path)
    assert re.fullmatch(SCRAM, users(path)["alice"]), read(path)


def the_salt_of_a_user_stays_the_same(path):
    """Clients can ask for the salt of any name. It must not tell them that a user was added or has a new password."""
    def salt_of(user):
        return re.fullmatch(SCRAM, users(path)[user])[2]
    succeed("-c", "-s", "-i", "4096", path, "alice", stdin="secret\n")
    first = read(path)
    salt = salt_of("alice")
    succeed("-s", "-i", "4096", path, "alice", stdin="another\n")
    succeed("-s", "-i", "4096", path, "bob", stdin="secret\n")
    assert salt_of("alice") == salt != salt_of("bob")
    succeed("-D", path, "alice")
    write(path, read(path) + "alice:secret\n")
    succeed("-U", "-s", "-i", "4096", path)
    assert salt_of("alice") == salt
    assert len(read(path).splitlines()) == 3, read(path)
    os.unlink(path)
    succeed("-c", "-s", "-i", "4096", path, "alice", stdin="secret\n")
    assert salt_of("alice") != salt and read(path) != first


def names_and_passwords_that_scram_does_not_allow_are_refused(path):
    write(path, "")
    for password in ("a\x07b", "\ue000", "\u00ad"):
        refused("-s", path, "alice", stdin=password, reason="SCRAM does not allow")
    refused("-s", path, "pa\u0308ul", stdin="secret", reason='as "p\u00e4ul"')
    refused("-s", path, "\ue000", stdin="secret", reason="SCRAM does not allow")
    for iterations in ("4095", "10000001", "0", "-1"):
        refused("-s", "-i", iterations, path, "alice", status=2, reason="4096 to 10000000")
    refused("-i", "5000", path, "alice", status=2, reason="-i requires -s")
    refused("-D", "-s", path, "alice", status=2, reason="-s cannot be used with -D")
    assert read(path) == ""
    write(path, "alice:secret\npa\u0308ul:secret\n")
    refused("-U", "-s", path, reason=":2: SCRAM clients")


def the_same_password_has_a_different_hash_each_time(path):
    succeed("-c", path, "alice", stdin="secret\n")
    succeed(path, "bob", stdin="secret\n")
    assert len(set(users(path).values())) == 2


def option_b_takes_the_password_from_the_command_line_and_warns(path):
    done = succeed("-c", "-b", path, "alice", "secret")
    assert "warning" in done.stderr and "secret" not in done.stderr, done
    assert re.fullmatch(YESCRYPT, users(path)["alice"])


def option_d_deletes_exactly_one_user(path):
    write(path, "al:$6$a\nalice:$6$b\nalice2:$6$c\n")
    succeed("-D", path, "alice")
    assert read(path) == "al:$6$a\nalice2:$6$c\n"
    refused("-D", path, "alice", reason='no user "alice"')
    assert read(path) == "al:$6$a\nalice2:$6$c\n"


def option_u_replaces_plain_passwords_and_keeps_hashes(path):
    kept = "$6$salt$" + "." * 86
    write(path, f"# users\nalice:secret\nbob:{kept}\ncarol:with:colon\r\n")
    assert succeed("-U", path).stdout == "2 converted, 1 were hashes already\n"
    first = read(path)
    assert "secret" not in first and "with:colon" not in first
    assert re.fullmatch(YESCRYPT, users(path)["alice"]) and users(path)["bob"] == kept
    assert succeed("-U", path).stdout == "0 converted, 3 were hashes already\n"
    assert read(path) == first


def option_u_converts_the_rest_but_is_no_success_while_doubtful_lines_remain(path):
    doubtful = "dan:Correct-Horse-Battery-Staple\neve:$6$cut\n"
    write(path, doubtful + "alice:secret\n")
    for counts in ("1 converted, 0", "0 converted, 1"):
        assert refused("-U", path, status=3, reason=f"{path}:2: ").stdout == (
            counts + " were hashes already, 2 are doubtful and may still be plain passwords\n")
        assert read(path).startswith(doubtful) and re.fullmatch(YESCRYPT, users(path)["alice"])
    assert succeed("-U", "--plain", path).stdout == "2 converted, 1 were hashes already\n"


def option_u_changes_nothing_if_a_line_is_invalid(path):
    for bad in ("bob\n", ":x\n", "bob:\n"):
        write(path, "alice:secret\n" + bad)
        refused("-U", path, reason=f"{path}:2: ")
        assert read(path) == "alice:secret\n" + bad


def the_mode_and_a_symbolic_link_to_the_file_are_kept(path):
    write(path, "bob:$6$kept\n")
    os.chmod(path, 0o640)
    link = path + ".link"
    os.symlink(os.path.basename(path), link)
    succeed(link, "alice", stdin="secret\n")
    assert os.path.islink(link) and set(users(path)) == {"alice", "bob"}
    assert stat.S_IMODE(os.stat(path).st_mode) == 0o640
    os.unlink(link)


def the_owner_and_group_are_kept(path):
    if os.geteuid() != 0:
        return "needs root"
    write(path, "")
    os.chown(path, 12345, 54321)
    succeed(path, "alice", stdin="secret\n")
    assert (os.stat(path).st_uid, os.stat(path).st_gid) == (12345, 54321)
    return None


def no_temporary_file_is_left(path):
    succeed("-c", path, "alice", stdin="secret\n")
    succeed(path, "bob", stdin="secret\n")
    refused("-D", path, "nobody")
    assert os.listdir(os.path.dirname(path)) == [os.path.basename(path)]


def simultaneous_changes_are_not_lost(path):
    write(path, "")
    jobs = [subprocess.Popen([TOOL, "-b", path, f"user{i}", "secret"], stderr=subprocess.DEVNULL)
            for i in range(12)]
    assert [job.wait(timeout=60) for job in jobs] == [0] * 12
    assert len(users(path)) == 12


def invalid_users_and_passwords_are_refused(path):
    write(path, "")
    for user in ("", "a:b", "#a", "a\nb"):
        refused(path, user, stdin="secret\n", reason="user name")
    refused(path, b"a\xff", stdin="secret\n", reason="UTF-8")
    refused(path, "alice", stdin="\n", reason="empty")
    refused(path, "alice", stdin="", reason="empty")
    refused(path, "alice", stdin="x" * 512, reason="longer")
    refused(path, "alice", stdin="x" * 5000, reason="too long")
    refused(path, "alice", stdin="a\0b\n", reason="NUL")
    assert read(path) == ""
    succeed(path, "alice", stdin="x" * 511 + "\n")


def a_path_that_is_not_a_regular_file_is_refused(path):
    refused("-D", os.path.dirname(path), "alice", reason="not a regular file")
    refused("-D", "/dev/null", "alice", reason="not a regular file")


def wrong_usage_has_an_exit_status_of_its_own(path):
    for args in ([], [path], ["-b", path, "alice"], [path, "alice", "secret"], ["-cD", path, "a"],
                 ["-U"], ["-U", path, "alice"], ["-Db", path, "alice", "x"], ["--nonsense"]):
        refused(*args, status=2, reason="vibemq-passwd: ")


def two_dashes_end_the_options(path):
    succeed("-c", "--", path, "-alice", stdin="secret\n")
    assert list(users(path)) == ["-alice"]


def the_version_and_the_help_are_printed(_path):
    assert succeed("--version").stdout.startswith("vibemq-passwd ")
    assert "--convert" in succeed("--help").stdout


def wait_for(fd, text):
    seen = b""
    while text not in seen:
        seen += os.read(fd, 1024)
    return seen


def on_terminal(path, *answers):
    """Types the answers; returns the exit status, the output, and whether the terminal echoes at the end."""
    pid, fd = pty.fork()
    if pid == 0:
        signal.signal(signal.SIGINT, signal.SIG_DFL)  # jobs in the background of a shell ignore it
        os.execv(TOOL, [TOOL, "-c", path, "alice"])
    shown = b""
    for answer in answers:
        shown += wait_for(fd, b"alice: ")
        while termios.tcgetattr(fd)[3] & termios.ECHO:
            pass
        os.write(fd, answer)
    try:
        while chunk := os.read(fd, 1024):
            shown += chunk
    except OSError:  # the other end of the terminal was closed
        pass
    status = os.waitpid(pid, 0)[1]
    echo = bool(termios.tcgetattr(fd)[3] & termios.ECHO)
    os.close(fd)
    return status, shown, echo


def on_a_terminal_the_password_is_read_twice_and_not_shown(path):
    status, shown, echo = on_terminal(path, b"secret\n", b"secret\n")
    assert os.waitstatus_to_exitcode(status) == 0 and b"secret" not in shown, shown
    assert shown.count(b"alice: ") == 2 and echo
    assert re.fullmatch(YESCRYPT, users(path)["alice"])


def two_different_passwords_on_a_terminal_are_refused(path):
    status, shown, _ = on_terminal(path, b"secret\n", b"secreT\n")
    assert os.waitstatus_to_exitcode(status) == 1 and b"differ" in shown, shown
    assert not os.path.exists(path)


def an_interrupt_restores_the_terminal(path):
    status, _, echo = on_terminal(path, b"sec\x03")
    assert os.WIFSIGNALED(status) and os.WTERMSIG(status) == signal.SIGINT, status
    assert echo and not os.path.exists(path)


TESTS = [
    option_c_creates_a_file_that_other_users_cannot_read,
    option_g_prints_a_random_password_and_stores_a_fast_hash,
    a_file_created_by_root_belongs_to_the_group_of_its_folder,
    symbolic_links_of_other_users_are_not_followed,
    a_folder_that_is_replaced_by_a_link_meanwhile_is_still_used,
    option_c_does_not_overwrite_a_file,
    without_option_c_the_file_must_exist,
    a_new_user_is_appended_and_an_existing_one_changed_in_place,
    option_s_stores_a_scram_verifier,
    the_salt_of_a_user_stays_the_same,
    names_and_passwords_that_scram_does_not_allow_are_refused,
    the_same_password_has_a_different_hash_each_time,
    option_b_takes_the_password_from_the_command_line_and_warns,
    option_d_deletes_exactly_one_user,
    option_u_replaces_plain_passwords_and_keeps_hashes,
    option_u_converts_the_rest_but_is_no_success_while_doubtful_lines_remain,
    option_u_changes_nothing_if_a_line_is_invalid,
    the_mode_and_a_symbolic_link_to_the_file_are_kept,
    the_owner_and_group_are_kept,
    no_temporary_file_is_left,
    simultaneous_changes_are_not_lost,
    invalid_users_and_passwords_are_refused,
    a_path_that_is_not_a_regular_file_is_refused,
    wrong_usage_has_an_exit_status_of_its_own,
    two_dashes_end_the_options,
    the_version_and_the_help_are_printed,
    on_a_terminal_the_password_is_read_twice_and_not_shown,
    two_different_passwords_on_a_terminal_are_refused,
    an_interrupt_restores_the_terminal,
]


def main():
    failed = 0
    print(f"1..{len(TESTS)}")
    for number, test in enumerate(TESTS, 1):
        name = test.__name__.replace("_", " ")
        with tempfile.TemporaryDirectory(prefix="vibemq-") as folder:
            try:
                skipped = test(os.path.join(folder, "passwd"))
                print(f"ok {number} - {name}" + (f" # SKIP {skipped}" if skipped else ""))
            except Exception:  # pylint: disable=broad-except
                failed += 1
                print(f"not ok {number} - {name}")
                print("# " + traceback.format_exc().replace("\n", "\n# "))
        sys.stdout.flush()
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
