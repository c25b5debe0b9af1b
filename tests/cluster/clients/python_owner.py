"""An owner that writes to SQLite as docs/use/fencing.md describes.

Arguments: the endpoints, the database, the statement of the fence, and the kind of token.
Prints its token. Then answers each line "write" or "append" with the result of that step.
"""

import sqlite3
import sys

from replog import Client, Condition, ReplogError, put

endpoints, path, fence, kind = sys.argv[1:]
database = sqlite3.connect(path)
[(cluster,)] = database.execute("SELECT cluster FROM fence")
client = Client(endpoints, cluster_id=int(cluster, 16), timeout=5,
                session_name="owner" if kind == "session" else None)
name, conditions = kind, []
if kind == "session":
    token = client.session().id
elif kind == "job":
    job = next(client.work("w"))
    name, token = job.id, job.token
else:
    last = Condition("lock", client.get("lock").seq)
    token = client.append(put("lock", "mine"), conditions=[last]).first_seq
    conditions = [Condition("lock", token)]
print(token, flush=True)

for line in sys.stdin:
    if line == "write\n":
        with database:
            changed = database.execute(fence, {"cluster": cluster, "name": name, "token": token})
        print("accepted" if changed.rowcount else "rejected", flush=True)
        continue
    try:
        (job.done if kind == "job" else client.append)(put("result", ""), conditions=conditions)
        print("accepted", flush=True)
    except ReplogError as error:
        print(error.status, flush=True)
