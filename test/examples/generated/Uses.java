import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.DefaultApi;
import org.openapitools.client.model.BucketProperties;
import org.openapitools.client.model.BucketPropertiesR;
import org.openapitools.client.model.Change;
import org.openapitools.client.model.Error;
import org.openapitools.client.model.Versions;

/** Uses the client that generated-client.ts has generated, through its own methods and models only. */
public class Uses {
  public static void main(String[] arguments) throws Exception {
    var url = System.getenv("ROTUNDA_URL");
    var db = new DefaultApi(new ApiClient().setBasePath(url));
    db.putValue("carts", "alice", "milk".getBytes()).replace(true).w("all").ttl("3600").execute();
    byte[] value = db.getValue("carts", "alice").r("1").execute();
    equal(new String(value), "milk");
    siblings(db);
    documents(db);
    locks(db);
    var bucket = db.putBucketProperties("carts", new BucketProperties().r(new BucketPropertiesR(1))).execute();
    equal(List.of(bucket.getR().getInteger(), bucket.getW().getString()), List.of(1, "quorum"));
    equal(db.getCluster().execute().getMembers().size(), 1);
  }

  static void siblings(DefaultApi db) throws Exception {
    var key = "a/b \u00fc?+%";
    for (byte one : new byte[] {-1, 0}) db.putValue("lists", key, new byte[] {one}).execute();
    var conflict = Versions.fromJson(refusal(300, db.getValue("lists", key)::execute));
    equal(conflict.getVersions().stream().map(one -> (int) one.getValue()[0]).sorted().toList(), List.of(-1, 0));
    db.putValue("lists", key, new byte[] {-2}).rotundaContext(conflict.getContext()).execute();
    equal((int) db.getValue("lists", key).execute()[0], -2);

    var page = db.listKeys("lists").prefix(key).values(true).execute();
    equal(page.getKeys().get(0).getString(), key);
    equal((int) page.getEntries().get(0).getVersions().getVersions().get(0).getValue()[0], -2);
    db.deleteValue("lists", key).execute();
    equal(Error.fromJson(refusal(404, db.getValue("lists", key)::execute)).getError().getCode(), "NOT_FOUND");
  }

  static void documents(DefaultApi db) throws Exception {
    var change = new Change().increment(Map.of("n", 2));
    for (int attempt = 0; attempt < 2; attempt++) db.patchValue("shop", "k").change(change).rotundaOperation("once").execute();
    db.patchValue("shop", "k").ttl("60").execute();
    equal(new String(db.getValue("shop", "k").execute()), "{\"n\":2}");
  }

  static void locks(DefaultApi db) throws Exception {
    var grant = db.acquireLock("jobs", "k").ttl(600.0).execute();
    equal(grant.getVersion() > 1L << 32, true);
    equal(Error.fromJson(refusal(409, db.acquireLock("jobs", "k")::execute)).getError().getCode(), "LOCK_HELD");
    equal(db.renewLock("jobs", "k", grant.getLease()).execute().getVersion(), grant.getVersion());
    db.releaseLock("jobs", "k", grant.getLease()).execute();
    equal(db.incrementAtomic("hits", "k", 1L << 40).execute(), 1L << 40);
  }

  static String refusal(int status, Callable<?> call) throws Exception {
    try {
      throw new AssertionError("not refused: " + call.call());
    } catch (ApiException error) {
      equal(error.getCode(), status);
      return error.getResponseBody();
    }
  }

  static void equal(Object got, Object wanted) {
    if (!got.equals(wanted)) throw new AssertionError("got " + got + ", wanted " + wanted);
  }
}
